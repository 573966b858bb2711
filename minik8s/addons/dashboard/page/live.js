// Reactive data for views: informers, polls and access reviews. A view asks for what it needs while it renders.
// Equal requests share one source, and a source stops some time after the user has left the last view that used it.
import { ref, shallowReactive } from "./lib/vue.js";
import { api, checkHealth, connection, sleep, streamLines } from "./gateway.js";
import { apiPath } from "./kinds.js";

const TABLE = { accept: "application/json;as=Table;g=meta.k8s.io;v=v1,application/json" };
const [INFORMER_LINGER_MS, POLL_LINGER_MS, BATCH_MS] = [30000, 500, 80];
const sources = new Map();
const generation = ref(0);

function source(key, linger, initial, run) {
  let entry = sources.get(key);
  if (!entry) {
    const stop = new AbortController();
    entry = { linger, stop, signal: stop.signal, state: shallowReactive({ loaded: false, error: null, ...initial }) };
    sources.set(key, entry);
    queueMicrotask(() => run(entry));
  }
  entry.generation = generation.value; // also makes the caller render again after release()
  return entry;
}

/** Stop, after their delay, the sources that no view asks for again. Call on navigation. */
export function release() {
  const left = generation.value++;
  for (const [key, entry] of sources) {
    if (entry.generation !== left) continue;
    setTimeout(() => entry.generation === left && (entry.stop.abort(), sources.delete(key)), entry.linger);
  }
}

/**
 * Return `{items, loaded, error}` for a kind, kept current by a list and a watch.
 * With `table`, items have only metadata and `cells`, and `columns` holds the server's printer columns.
 * Of a kind that is marked `printed`, the items are whole, and `printed` has each column's value by its name.
 */
export function informer(kind, namespace = "", { fieldSelector = "", labelSelector = "", table = false } = {}) {
  const path = apiPath(kind, namespace);
  const request = { path, params: { fieldSelector, labelSelector, includeObject: kind.printed && "Object" }, headers: table || kind.printed ? TABLE : undefined };
  const run = (entry) => reflect(kind, request, entry);
  return source(JSON.stringify(request), INFORMER_LINGER_MS, { items: [], columns: [] }, run).state;
}

/** List and watch until stopped, and list again after any failure. Upstream: client-go's Reflector. */
async function reflect(kind, request, { state, signal }) {
  const objects = new Map();
  const keyOf = ({ metadata }) => `${metadata.namespace}/${metadata.name}`;
  const ofRow = ({ object, cells }) => ({ ...object, cells, printed: kind.printed && Object.fromEntries(state.columns.map(({ name }, index) => [name, cells[index]])) });
  const itemsOf = (answer, plain) =>
    (answer.kind === "Table" ? (answer.rows ?? []).map(ofRow) : plain).map((item) => Object.assign(item, { kind: kind.kind, apiVersion: kind.apiVersion }));
  let version, timer, published = 0;

  function publish() {
    [timer, published] = [undefined, performance.now()];
    state.items = [...objects.values()];
  }

  function apply(lines) {
    for (const { type, object } of lines.filter(Boolean).map((line) => JSON.parse(line))) {
      version = type === "ERROR" ? "" : object.metadata.resourceVersion;
      if (type === "ERROR" || type === "BOOKMARK") continue;
      for (const item of itemsOf(object, [object])) {
        if (type === "DELETED") objects.delete(keyOf(item));
        else objects.set(keyOf(item), item);
      }
      timer ??= setTimeout(publish, published + BATCH_MS - performance.now());
    }
  }

  while (!signal.aborted) {
    let pause = 1000;
    try {
      const listed = await api("GET", request.path, request);
      objects.clear();
      Object.assign(state, { loaded: true, error: null, columns: listed.columnDefinitions ?? [] });
      for (const item of itemsOf(listed, listed.items ?? [])) objects.set(keyOf(item), item);
      publish();
      version = listed.metadata?.resourceVersion;
      if (kind.watchable === false) [version, pause] = ["", 10000];
      while (version && !signal.aborted) {
        const params = { ...request.params, watch: "true", allowWatchBookmarks: "true", resourceVersion: version };
        await streamLines({ ...request, params, read_timeout: 180 }, signal, apply);
        await sleep(100);
      }
    } catch (error) {
      // Through an outage, keep showing what is known. After a refusal, show nothing.
      const refused = error.code >= 400 && error.code < 500 && ![410, 429].includes(error.code);
      if (refused) Object.assign(state, { items: [], loaded: false });
      if (refused || !state.loaded) state.error = error;
      if (refused) pause = 5000;
      else if (!connection.problem) checkHealth();
    }
    await sleep(pause);
  }
}

/**
 * Return `{value, loaded, error}` from calling `load(previous value)` every `seconds`, for what cannot be watched.
 * A `trigger` that differs from the last one makes the next call come at once.
 */
export function poll(key, seconds, load, trigger) {
  const entry = source(key, POLL_LINGER_MS, { value: undefined }, async (own) => {
    while (!own.signal.aborted) {
      const began = performance.now();
      const woken = new Promise((resolve) => (own.wake = resolve));
      try {
        if (!document.hidden || !own.state.loaded) Object.assign(own.state, { value: await load(own.state.value), loaded: true, error: null });
      } catch (error) {
        own.state.error = error;
      }
      const pause = own.state.error?.code === 0 ? 1 : Math.max(seconds, Math.min(30, (3 * (performance.now() - began)) / 1000)); // a costly call is made less often
      await Promise.all([sleep(300), Promise.race([sleep(1000 * pause), woken])]);
    }
  });
  if (trigger !== undefined && entry.trigger !== trigger) {
    entry.trigger = trigger;
    entry.wake?.();
  }
  return entry.state;
}

/** Ask the API server whether the user has a right, given as a SubjectAccessReview's resourceAttributes. */
export async function review(resourceAttributes) {
  const body = { spec: { resourceAttributes } };
  return (await api("POST", "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews", { body })).status.allowed;
}

/** Return whether the user may do `verb` to an object; undefined until that is known. It only decides what to offer. */
export function can(verb, kind, { namespace, name }, subresource) {
  const attributes = { verb, group: kind.group, resource: kind.plural, subresource, namespace, name };
  return poll(JSON.stringify(attributes), 30, () => review(attributes)).value;
}

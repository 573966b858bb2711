// The log of a container, or of all pods of a workload, followed as it grows.
import { computed, onBeforeUnmount, onUpdated, ref, shallowReactive, watch } from "../lib/vue.js";
import { coloured, plain } from "../ansi.js";
import { notify } from "../dialogs.js";
import { el, h } from "../dom.js";
import { count, sum } from "../format.js";
import { sleep, start, streamLines } from "../gateway.js";
import { KINDS, apiPath } from "../kinds.js";
import { remembered, route } from "../place.js";
import { statusOfContainer, useContainerChoice } from "../pods.js";
import { severity } from "../status.js";
import { checkbox, emptyState, filterBox, iconButton, matchesFilter, placeholder, scroller, settled } from "../widgets.js";

const [TAIL, MAX_LINES, MAX_LINE_LENGTH, MAX_CHARACTERS, MAX_FOLLOWED, BATCH_MS, SILENCE_SECONDS] = [1000, 5000, 16384, 1 << 20, 20, 100, 15];
const MAX_COLOURED_PARTS = 4000;

/** Split a line into its timestamp, by which the logs of several pods are merged, and its text. `raw` has the text with its escape sequences, if any. */
function parse(line) {
  const [stamp = "", time = ""] = line.match(/^(\d{4}-\S+) /) ?? [];
  const raw = line.slice(stamp.length), text = plain(raw);
  return { time, text, raw: raw.length > text.length && raw.length <= MAX_LINE_LENGTH ? raw : "" };
}

const shortened = ({ time, text, raw }) => ({ time, raw, text: text.length > MAX_LINE_LENGTH ? `${text.slice(0, MAX_LINE_LENGTH)} […]` : text });

function newest(lines) {
  let [first, size] = [lines.length, 0];
  while (first > 0 && lines.length - first < MAX_LINES && size < MAX_CHARACTERS) size += lines[--first].text.length;
  return lines.slice(first);
}

/** Return the nodes for some lines. Only the newest keep their colours, so that no log can fill the page with nodes. */
function rendered(lines) {
  const tail = [];
  let [first, parts] = [lines.length, 0];
  const earliest = lines.findIndex(({ raw }) => raw);
  while (earliest >= 0 && first > earliest && parts < MAX_COLOURED_PARTS) {
    const { text, raw } = lines[--first], own = raw ? coloured(raw) : [text];
    tail.push(first ? ["\n", own] : own);
    parts += own.length + 1;
  }
  return [lines.slice(0, first).map(({ text }) => text).join("\n"), tail.reverse()];
}

const logRequest = ({ pod: { metadata }, container }, params) => ({ path: apiPath(KINDS.Pod, metadata.namespace, metadata.name, "log"), params: { container, ...params } });

/** Read a log into `log`, which keeps its lines until this reading has reached the `last` time that it shows. */
async function read(request, keep, log, signal) {
  let lines = [], total = 0, last = "", timer;
  const publish = () => {
    [lines, timer] = [newest(lines), clearTimeout(timer)];
    Object.assign(log, { lines, total, last, error: null });
  };
  await streamLines(request, signal, (more) => {
    const parsed = more.map(parse), kept = parsed.filter(keep);
    last = parsed.reduce((latest, { time }) => (time > latest ? time : latest), last);
    total += kept.length;
    lines = lines.concat(kept.slice(-MAX_LINES).map(shortened)).slice(-MAX_LINES);
    if (last >= log.last) timer ??= setTimeout(publish, BATCH_MS);
  }).finally(() => timer && publish());
  publish();
}

/**
 * Keep `log` at `{lines, total, loaded, error}`, with the newest of the `total` lines that `keep` accepts, until `signal`
 * aborts. A log that has ended is read again after a failure, and when `run()` differs from before or is undefined.
 */
async function follow(request, keep, run, log, signal) {
  for (let pause = 1000; !signal.aborted; pause = Math.min(2 * pause, 5000)) {
    const before = run();
    try {
      // A followed log is silent whether it is empty or stuck. Only a reading that ends can tell.
      await read({ ...request, read_timeout: SILENCE_SECONDS }, keep, log, signal);
      log.loaded = true;
      if (before === undefined) await read({ ...request, params: { ...request.params, follow: "true" } }, keep, log, signal);
    } catch (error) {
      log.error = error;
    }
    do await sleep(pause);
    while (!signal.aborted && !log.error && before !== undefined && run() === before);
  }
}

/** Return the parts of a file that has the prefix before each of the lines. The bytes need not be UTF-8. */
function prefixed(prefix, bytes) {
  const parts = [];
  for (let from = 0, to; from < bytes.length; from = to) {
    to = bytes.indexOf(10, from) + 1 || bytes.length;
    parts.push(prefix, bytes.subarray(from, to));
  }
  return bytes.length && bytes.at(-1) !== 10 ? [...parts, "\n"] : parts;
}

/** Save the logs, one after the other. With several, each line begins with its pod and container. */
async function download(name, targets, params) {
  const parts = [], missing = [];
  for (const target of targets) {
    const pod = target.pod.metadata.name, chunks = [];
    await start("stream", { ...logRequest(target, params), read_timeout: SILENCE_SECONDS }, { onData: (bytes) => chunks.push(bytes) })
      .catch((error) => missing.push(`${pod}: ${error.message}`));
    const log = new Blob(chunks);
    parts.push(targets.length > 1 ? new Blob(prefixed(`[pod/${pod}/${target.container}] `, new Uint8Array(await log.arrayBuffer()))) : log);
  }
  if (missing.length) notify(`${count(missing.length, "log")} could not be read. ${missing[0]}`);
  if (missing.length === targets.length) return;
  const href = URL.createObjectURL(new Blob(parts, { type: "text/plain" }));
  Object.assign(document.createElement("a"), { href, download: `${name}.log` }).click();
  URL.revokeObjectURL(href);
}

export const LogsPanel = {
  props: ["kind", "object"],
  setup(props) {
    const { source, chosen, controls } = useContainerChoice(props, { many: true });
    const [previous, timestamps, wrap, typed] = [ref(route.value[6] === "previous"), ref(false), ref(true), remembered("log filter", "")];
    const [filter, box, logs] = [settled(typed), ref(), shallowReactive(new Map())];
    const followed = computed(() => (chosen.value.length > MAX_FOLLOWED ? chosen.value.toSorted((a, b) => severity(a.pod) - severity(b.pod)).slice(0, MAX_FOLLOWED) : chosen.value));
    const keyOf = ({ pod, container }) => JSON.stringify([pod.metadata.uid, container, previous.value, filter.value, filter.value && timestamps.value]);
    let atEnd = true;

    function open(target) {
      const [key, words, stamped, stop] = [keyOf(target), filter.value, timestamps.value, new AbortController()];
      const log = shallowReactive({ lines: [], total: 0, last: "", stop, pod: target.pod.metadata.name, container: target.container });
      const params = { previous: `${previous.value}`, timestamps: "true", tailLines: words ? undefined : TAIL };
      function run() {
        const { pod } = followed.value.find((other) => keyOf(other) === key) ?? target;
        const status = statusOfContainer(pod, target.container);
        return status?.state?.running && !previous.value ? undefined : `${status?.restartCount} ${status?.containerID}`;
      }
      follow(logRequest(target, params), ({ time, text }) => !words || matchesFilter(words, stamped ? `${time} ${text}` : text), run, log, stop.signal);
      return log;
    }

    watch(() => followed.value.map(keyOf).join(), () => {
      const wanted = new Map(followed.value.map((target) => [keyOf(target), target]));
      for (const [key, log] of logs) if (!wanted.has(key)) log.stop.abort(), logs.delete(key);
      atEnd ||= !logs.size;
      for (const [key, target] of wanted) if (!logs.has(key)) logs.set(key, open(target));
    }, { immediate: true });
    onBeforeUnmount(() => logs.forEach((log) => log.stop.abort()));

    // The log scrolls along only while the user is at its end.
    const onScroll = ({ target }) => (atEnd = target.scrollTop + target.clientHeight >= target.scrollHeight - 24);
    onUpdated(() => atEnd && box.value?.scrollTo({ top: box.value.scrollHeight }));

    function merged(all) {
      const mixed = all.some(({ container }) => container !== all[0].container);
      const lines = all.flatMap(({ lines: own, pod, container }) => {
        const prefix = all.length > 1 ? `[${pod}${mixed ? `/${container}` : ""}] ` : "";
        const head = (time) => `${prefix}${timestamps.value ? `${time} ` : ""}`;
        return own.map(({ time, text, raw }) => ({ time, text: head(time) + text, raw: raw && head(time) + raw }));
      });
      return newest(all.length > 1 ? lines.sort((a, b) => Number(a.time > b.time) - Number(a.time < b.time)) : lines);
    }

    /** Return a line that says what is shown, and what is not. */
    function coverage(all, shown) {
      const total = sum(all, (log) => log.total), names = (some) => some.map(({ pod }) => pod).join(", ");
      const unread = all.filter(({ error }) => error), reading = all.filter(({ loaded, error }) => !loaded && !error);
      return [
        filter.value
          ? `${shown < total ? `The last ${shown.toLocaleString("en")} of ` : ""}${count(total, "matching line")}.`
          : shown > 0 && `The last ${count(shown, "line")}.`,
        reading.length > 0 && `Still reading ${names(reading)}.`,
        "The filter and the download cover the current log file, but not older files that the node has rotated away.",
        all.length < chosen.value.length && `Only the ${all.length} least healthy of ${chosen.value.length} pods are shown and searched; the download has all.`,
        unread.length > 0 && `Cannot read ${names(unread)} now: ${unread[0].error.message}`,
      ].filter(Boolean).join(" ");
    }

    function output() {
      const all = [...logs.values()], lines = merged(all), error = all.find((log) => log.error)?.error;
      const note = el("p.coverage.muted", coverage(all, lines.length));
      if (lines.length) return [scroller("pre.console", "Log", { ref: box, class: { wrap: wrap.value }, onScroll }, rendered(lines)), note];
      const failed = all.every((log) => log.error) ? error : null;
      if (failed?.code === 400) return emptyState("hourglass_empty", "No log yet", failed.message);
      const title = `${filter.value ? "No line matches the filter" : "The log has no lines"}${error ? " in what could be read" : ""}`;
      return placeholder({ loaded: !failed && all.every((log) => log.loaded || log.error), error: failed }, "the log") ?? [emptyState("notes", title), note];
    }

    function save() {
      const { metadata } = chosen.value.length > 1 ? props.object : chosen.value[0].pod;
      return download(metadata.name, chosen.value, { previous: `${previous.value}`, timestamps: `${timestamps.value}` });
    }

    return () => {
      if (!chosen.value.length) return el("div.card", placeholder(source.value, "pods") ?? emptyState("notes", "It has no pods"));
      return h("section.card", { "aria-label": "Logs" },
        el("div.toolbar", controls(), checkbox("Previous", previous), checkbox("Timestamps", timestamps), checkbox("Wrap", wrap),
          el("span.spacer"), filterBox("Filter lines", typed), iconButton("download", "Download the log", save)),
        output());
    };
  },
};

// Scale, restart, roll back, run now, cordon, drain and delete. Each is offered only to a user who has the right, and asks before it acts.
import { ref } from "./lib/vue.js";
import { confirm } from "./dialogs.js";
import { el, h } from "./dom.js";
import { count } from "./format.js";
import { api, call, start } from "./gateway.js";
import { KINDS, apiPath, fieldsEqual, listHref, objectHref } from "./kinds.js";
import { can } from "./live.js";
import { terminating } from "./status.js";
import { button, checkbox, diffView, scroller, select } from "./widgets.js";

const where = ({ namespace }) => (namespace ? [" in namespace ", el("strong", namespace)] : "");

/** Merge `spec` into an object, and return the result. The uid keeps us from changing a newer object of the same name. */
const patch = (kind, { namespace, name, uid }, spec, subresource) =>
  api("PATCH", apiPath(kind, namespace, name, subresource), { body: { metadata: { uid }, spec }, content_type: "application/merge-patch+json", params: { fieldManager: "mk8s-dashboard" } });

/** Go to another view, unless the user has left the object's page while the request was on its way. */
function leave(kind, metadata, href) {
  if (`${location.hash}/`.startsWith(`${objectHref(kind, metadata)}/`)) location.hash = href;
}

function scale(kind, { metadata }) {
  const owner = metadata.ownerReferences?.find((reference) => reference.controller);
  const unknown = (error) => (error.code === 403 ? "" : Promise.reject(error)); // a user may have only the right to patch
  confirm({
    title: `Scale ${metadata.name}`,
    verb: "Scale",
    load: () => api("GET", apiPath(kind, metadata.namespace, metadata.name, "scale")).then(({ spec }) => spec.replicas ?? 0, unknown),
    body: (defaultValue) => [
      owner ? el("p", `${owner.kind} ${owner.name} controls this ${kind.kind}, and may undo the change.`) : "",
      el("label.field.stacked", el("span", "Replicas"),
        h("input", { name: "replicas", type: "number", min: 0, max: 2 ** 31 - 1, required: true, defaultValue, onVnodeMounted: (node) => node.el.focus() })),
    ],
    async run(form) {
      const { spec } = await patch(kind, metadata, { replicas: Number(form.get("replicas")) }, "scale");
      return `${metadata.name} now asks for ${count(spec.replicas ?? 0, "replica")}`;
    },
  });
}

/** Return why a workload does not replace all its pods when their template changes, or "". */
function heldBack({ metadata: { namespace, name }, spec: { paused, replicas, updateStrategy } }) {
  const partition = updateStrategy?.rollingUpdate?.partition;
  if (paused) return `It is paused. Resume it first: mk8s rollout resume deployment/${name} -n ${namespace}`;
  if (replicas === 0) return "It is scaled to zero, so it has no pods to replace.";
  if (updateStrategy?.type === "OnDelete") return "Its update strategy is OnDelete, so a pod is replaced only when you delete it.";
  return partition ? `Its partition is ${partition}, so the pods with a lower number stay as they are.` : "";
}

const rollout = (workload, begun) => (heldBack(workload) ? `Changed the template of ${workload.metadata.name}. ${heldBack(workload)}` : begun);

function restart(kind, object) {
  const { metadata, spec } = object;
  confirm({
    title: `Restart ${metadata.name}?`,
    verb: spec.paused ? "" : "Restart",
    body: () => el("p", heldBack(object) || [`The pods of this ${kind.kind}`, where(metadata), " will be replaced, following its update strategy."]),
    async run() {
      const annotations = { "kubectl.kubernetes.io/restartedAt": new Date().toISOString() };
      return rollout(await patch(kind, metadata, { template: { metadata: { annotations } } }), `Restarting ${metadata.name}`);
    },
  });
}

function rollBack(kind, object) {
  const { namespace, name, uid } = object.metadata, path = apiPath(kind, namespace, name), chosen = ref("");
  confirm({
    title: `Roll ${name} back?`,
    verb: object.spec.paused ? "" : "Roll back",
    wide: true,
    async load() {
      const revisions = await call("history", { path });
      if (!revisions.length) throw new Error(`${name} has no earlier revision`);
      chosen.value = `${revisions[0].number}`;
      return revisions;
    },
    body: (revisions) => [
      select("To revision", revisions.map(({ number, cause }) => [`${number}`, `${number}: ${cause}`]), chosen.value, (number) => (chosen.value = number)),
      el("p.muted", "The pod template changes as follows. ", heldBack(object) || "The pods are replaced."),
      diffView(revisions.find(({ number }) => `${number}` === chosen.value).diff),
    ],
    async run() {
      const revision = Number(chosen.value);
      return rollout(await call("rollback", { path, uid, revision }), `Rolling ${name} back to revision ${revision}`);
    },
  });
}

/** Create a Job as `kubectl create job --from=cronjob/NAME` does. */
function runNow(kind, { metadata: { name, namespace, uid }, spec: { jobTemplate } }) {
  confirm({
    title: `Run ${name} now?`,
    verb: "Run now",
    body: () => el("p", "This creates a Job from its template", where({ namespace }), ", even if it is suspended or another of its Jobs runs."),
    async run() {
      const metadata = {
        generateName: `${name.slice(0, 50).replace(/\.$/, "")}-manual-`,
        labels: jobTemplate.metadata?.labels,
        annotations: { ...jobTemplate.metadata?.annotations, "cronjob.kubernetes.io/instantiate": "manual" },
        ownerReferences: [{ apiVersion: kind.apiVersion, kind: kind.kind, name, uid, controller: true }],
      };
      const body = { apiVersion: "batch/v1", kind: "Job", metadata, spec: jobTemplate.spec };
      const job = await api("POST", apiPath(KINDS.Job, namespace), { body, params: { fieldManager: "mk8s-dashboard" } });
      leave(kind, { namespace, name }, objectHref(KINDS.Job, job.metadata));
      return `Created Job ${job.metadata.name}`;
    },
  });
}

function cordon(kind, { metadata, spec }) {
  const { name } = metadata, verb = spec.unschedulable ? "Uncordon" : "Cordon";
  confirm({
    title: `${verb} ${name}?`,
    verb,
    body: () => el("p", spec.unschedulable ? "The scheduler may place new pods on this node again." : "The scheduler places no new pods on this node. Those that run there stay."),
    async run() {
      await patch(kind, metadata, { unschedulable: spec.unschedulable ? null : true });
      return `${verb}ed ${name}`;
    },
  });
}

/** Run `mk8s drain --ignore-daemonsets`, and show its output. Closing the dialog stops it. */
function drain({ metadata: { name } }) {
  const [force, emptyDir, lines, stop] = [ref(false), ref(false), ref([]), new AbortController()];
  const toEnd = (node) => (node.el.scrollTop = node.el.scrollHeight);
  confirm({
    title: `Drain ${name}?`,
    verb: "Drain",
    danger: true,
    wide: true,
    body: () => [
      el("p", "This cordons the node and evicts its pods, except those of DaemonSets. It waits while a disruption budget forbids an eviction."),
      checkbox("Also evict pods without a controller, which nothing recreates (--force)", force),
      checkbox("Also evict pods with emptyDir volumes, whose data is lost (--delete-emptydir-data)", emptyDir),
      lines.value.length > 0 && scroller("pre.console.wrap.drain", "Progress", { onVnodeMounted: toEnd, onVnodeUpdated: toEnd }, lines.value.join("\n")),
    ],
    stop: () => stop.abort(),
    async run() {
      lines.value = [];
      const onData = (bytes) => lines.value.push(new TextDecoder().decode(bytes));
      await start("drain", { node: name, force: force.value, delete_emptydir_data: emptyDir.value }, { signal: stop.signal, onData });
      return stop.signal.aborted ? `Stopped draining ${name}. What was done so far is not undone.` : `Drained ${name}`;
    },
  });
}

function remove(kind, { metadata }) {
  confirm({
    title: `Delete ${metadata.name}?`,
    verb: "Delete",
    danger: true,
    body: () => el("p", `This deletes the ${kind.kind}`, where(metadata), ", and everything that belongs to it. It cannot be undone."),
    async run() {
      // The uid keeps us from deleting a newer object of the same name.
      const body = { kind: "DeleteOptions", apiVersion: "v1", propagationPolicy: "Background", preconditions: { uid: metadata.uid } };
      await api("DELETE", apiPath(kind, metadata.namespace, metadata.name), { body });
      const { items } = await api("GET", apiPath(kind, metadata.namespace), { params: { fieldSelector: fieldsEqual({ "metadata.name": metadata.name }) } });
      const left = items.find((item) => item.metadata.uid === metadata.uid);
      if (left) return `${metadata.name} is terminating. ${terminating(left)}`;
      leave(kind, metadata, listHref(kind));
      return `Deleted ${metadata.name}`;
    },
  });
}

/** Return the buttons for what the user may do to an object. */
export function actions(kind, object) {
  const may = (verb, subresource) => can(verb, kind, object.metadata, subresource);
  const offered = [
    kind.scalable && may("patch", "scale") && button("unfold_more", "Scale", () => scale(kind, object), { key: "scale" }),
    kind.restartable && may("patch") && button("restart_alt", "Restart", () => restart(kind, object), { key: "restart" }),
    kind.restartable && may("patch") && button("history", "Roll back", () => rollBack(kind, object), { key: "rollback" }),
    kind === KINDS.CronJob && can("create", KINDS.Job, { namespace: object.metadata.namespace }) && button("play_arrow", "Run now", () => runNow(kind, object), { key: "run" }),
    kind === KINDS.Node && may("patch") && button("block", object.spec.unschedulable ? "Uncordon" : "Cordon", () => cordon(kind, object), { key: "cordon" }),
    kind === KINDS.Node && may("patch") && can("create", KINDS.Pod, {}, "eviction") && button("logout", "Drain", () => drain(object), { key: "drain" }),
    may("delete") && button("delete", "Delete", () => remove(kind, object), { key: "delete", class: "warning" }),
  ].filter(Boolean);
  return offered.length || may("patch") !== false || may("delete") !== false ? offered : el("span.badge.idle", "Read-only");
}

// The first view: what is healthy, what is used, and what needs a person.
import { eventStatus, eventTime } from "../columns.js";
import { el, h, icon } from "../dom.js";
import { bytes, compare, cores, count, groupBy } from "../format.js";
import { KINDS, listHref, objectHref } from "../kinds.js";
import { informer } from "../live.js";
import { Attention } from "../panels/diagnosis.js";
import { namespace, session } from "../place.js";
import { severity, statusOf } from "../status.js";
import { machines, nodeUsage, totals, usageOfNode } from "../usage.js";
import { age, badge, card, emptyState, heading, objectLink, placeholder, referenceLink } from "../widgets.js";

const TONES = ["ok", "idle", "warn", "bad"];
const [ROWS, NODES_SHOWN, PODS_PER_NODE] = [6, 8, 32];

const toneOf = (object) => statusOf(object)[0];
const troubled = (object) => ["warn", "bad"].includes(toneOf(object));
const scoped = (name) => informer(KINDS[name], namespace.value);

function merge(sources) {
  const settled = sources.every(({ loaded, error }) => loaded || error);
  const loaded = settled && sources.some((source) => source.loaded), partial = sources.some((source) => !source.loaded);
  return { items: sources.flatMap(({ items }) => items), loaded, partial, error: settled && !loaded ? sources[0].error : null };
}

const workloads = () => merge(["Deployment", "StatefulSet", "DaemonSet"].map(scoped));

function healthTile(title, kind, { items, loaded, partial, error }, problem) {
  const tones = groupBy(items, toneOf), unwell = items.filter(troubled).length;
  const note = !loaded ? (error?.code === 403 ? "You may not list them" : error ? "Cannot be loaded" : "Loading…") : unwell ? `${unwell} ${problem}` : partial ? "Some cannot be listed" : items.length ? "All healthy" : "None yet";
  return h("a.card.tile", { href: listHref(kind) },
    el("span.label", icon(kind.icon), title),
    el("span.figure", loaded ? [(items.length - unwell).toLocaleString("en"), el("small", ` / ${items.length.toLocaleString("en")}`)] : "–"),
    el("span.segments", TONES.filter((tone) => tones.has(tone)).map((tone) => h(`span.${tone}`, { key: tone, style: { flexGrow: tones.get(tone).length } }))),
    el("span.muted", note));
}

function sparkline(values, capacity) {
  const top = Math.max(capacity || 2 * Math.max(...values), ...values) || 1, points = values.length > 1 ? values : [...values, ...values];
  const line = points.map((value, index) => `${(100 * index) / (points.length - 1)},${30 - (30 * value) / top}`).join(" ");
  return h("svg.sparkline", { viewBox: "0 0 100 30", preserveAspectRatio: "none", "aria-hidden": "true" },
    h("polygon", { points: `0,30 ${line} 100,30` }), h("polyline", { points: line }));
}

function usageTile(title, symbol, resource, format) {
  const { value, error } = nodeUsage(), nodes = informer(KINDS.Node);
  const { capacity, history } = totals(nodes.items, ((nodes.loaded || nodes.error) && value?.history) || [], resource);
  const used = error?.code ? undefined : history.at(-1); // through an outage, the last value stays
  const missing = error?.code === 403 ? "You may not read metrics" : error ? "Cannot be loaded" : "Waiting for metrics…";
  return el("div.card.tile",
    el("span.label", icon(symbol), title),
    el("span.figure", used === undefined ? "–" : format(used)),
    used === undefined ? el("span.segments") : sparkline(history, capacity),
    el("span.muted", used === undefined ? missing : capacity ? `${Math.round((100 * used) / capacity)}% of ${format(capacity)}` : "On all nodes"));
}

// Components of their own, so that a change of a pod does not add up the nodes again.
const CpuTile = () => usageTile("CPU", "speed", "cpu", cores);
const MemoryTile = () => usageTile("Memory", "memory", "memory", bytes);

const Tiles = () =>
  el("div.tiles",
    healthTile("Nodes", KINDS.Node, informer(KINDS.Node), "not ready"),
    healthTile("Workloads", KINDS.Deployment, workloads(), "not fully available"),
    healthTile("Pods", KINDS.Pod, scoped("Pod"), "not ready"),
    el(CpuTile), el(MemoryTile));

function RecentEvents() {
  const source = scoped("Event");
  const latest = source.items.map((event) => [Date.parse(eventTime(event)), event]).sort(([a], [b]) => b - a).slice(0, ROWS);
  const row = ([, event]) =>
    h("li", { key: event.metadata.uid },
      el("div", referenceLink(event.involvedObject), h("p.muted", { title: event.message }, event.message)),
      badge(eventStatus(event)), el("span.muted.when", age(eventTime(event))));
  return card("Recent events", h("a", { href: listHref(KINDS.Event) }, "All events"),
    placeholder(source, "events") ?? (latest.length ? el("ul.rows", latest.map(row)) : emptyState("notifications_none", "No recent events")));
}

function nodeBox(name, node, pods) {
  const usage = usageOfNode(name), unwell = pods.filter(troubled).length;
  const shared = machines(informer(KINDS.Node).items).some((nodes) => nodes.length > 1 && nodes.includes(node));
  const square = (pod) =>
    h(`span.${toneOf(pod)}`, { title: `${pod.metadata.name}: ${statusOf(pod)[1]}`, onClick: () => (location.hash = objectHref(KINDS.Pod, pod.metadata)) });
  return h("li", { key: name },
    el("div.node-head", name ? objectLink(KINDS.Node, { name }) : el("span", "Not scheduled"), node ? badge(statusOf(node)) : ""),
    el("p.muted", [count(pods.length, "pod"), ...(usage ? [`${shared ? "shared machine: " : ""}CPU ${cores(usage.cpu)}`, bytes(usage.memory)] : [])].join(" · ")),
    h("div.squares", { role: "img", "aria-label": `${unwell} of them not ready` }, pods.toSorted((a, b) => severity(a) - severity(b)).slice(0, PODS_PER_NODE).map(square),
      pods.length > PODS_PER_NODE && el("small.muted", `+${pods.length - PODS_PER_NODE}`)));
}

function Placement() {
  const source = scoped("Pod"), nodes = new Map(informer(KINDS.Node).items.map((node) => [node.metadata.name, node]));
  const pods = groupBy(source.items, ({ spec }) => spec.nodeName ?? "");
  const rank = (name) => (nodes.has(name) ? severity(nodes.get(name)) : name ? 2 : 0);
  const names = [...new Set([...nodes.keys(), ...pods.keys()])].sort((a, b) => rank(a) - rank(b) || compare(a, b));
  const boxes = names.slice(0, NODES_SHOWN).map((name) => nodeBox(name, nodes.get(name), pods.get(name) ?? []));
  return card("Pods by node", names.length > NODES_SHOWN && h("a", { href: listHref(KINDS.Node) }, "All nodes"),
    placeholder(source, "pods") ?? (boxes.length ? el("ul.nodes", boxes) : emptyState("view_in_ar", "No pods yet", "Try ", el("code", "mk8s apply -f examples/01-hello.yaml"))));
}

export default () =>
  el("div.stack",
    heading("Overview", `${namespace.value ? `Namespace ${namespace.value}` : "All namespaces"} on ${session.server}`),
    el(Tiles), el(Placement), el("div.pair", el(Attention), el(RecentEvents)));

// The map of applications: routes and Services, and beside them the workloads, lead to pods and nodes. It shows what
// `mk8s why` finds.
import { hosts, ports } from "../columns.js";
import { el, h, icon } from "../dom.js";
import { count } from "../format.js";
import { applications, layOut, mappedKind, mappedSources, markFaults, outline, topology } from "../graph.js";
import { KINDS, objectHref } from "../kinds.js";
import { informer } from "../live.js";
import { briefly, survey } from "../panels/diagnosis.js";
import { namespace, remembered } from "../place.js";
import { replicas, statusOf } from "../status.js";
import { button, emptyState, filterBox, heading, matchesFilter, placeholder } from "../widgets.js";

// Rows are in pixels. Columns are fractions of the width, of which a box takes BOX.
const [ROW, BOX_HEIGHT, BOX, MIN_COLUMNS, PAGE] = [68, 58, 0.82, 5, 8];

/** Return the state of a Gateway or HTTPRoute, by its conditions and those for each of its parents. */
function acceptance({ status = {} }) {
  const conditions = [status, ...(status.parents ?? [])].flatMap((holder) => holder.conditions ?? []);
  const failed = conditions.find((each) => each.status === "False" && ["Accepted", "Programmed", "ResolvedRefs"].includes(each.type));
  if (failed) return ["bad", failed.reason];
  return conditions.some((each) => each.type === "Accepted" && each.status === "True") ? ["ok", "Accepted"] : ["warn", "Not accepted"];
}

function describe({ object, status, fault }) {
  if (status) return fault ? ["bad", status[1]] : status;
  if (fault && statusOf(object)?.[0] !== "bad") return ["bad", fault];
  if (object.kind === "Gateway" || object.kind === "HTTPRoute") return acceptance(object);
  if (object.kind === "Ingress") return ["plain", hosts(object)];
  if (object.kind === "Service") return ["plain", ports(object) || object.spec.type];
  const [tone, word] = statusOf(object) ?? ["plain", ""];
  const counted = KINDS[object.kind].scalable || object.kind === "DaemonSet";
  return [tone, counted && tone !== "idle" ? `${replicas(object).join("/")} ready` : word];
}

function box(vertex, style, focus) {
  const { object: { kind, metadata }, children, elsewhere, folded } = vertex;
  const href = objectHref(mappedKind(kind), metadata);
  if (folded) return h("li", { key: `${href} more`, style }, h("a.vertex.folded", { href }, folded));
  const [tone, note] = describe(vertex);
  const named = (others) => others.map((child) => child.folded ?? `${child.object.kind} ${child.object.metadata.name}`).join(", ");
  return h("li", { key: href, style },
    h(`a.vertex.${tone}`, { href, title: `${metadata.name}\n${note}`, class: { focus: focus && metadata.uid === focus } },
      el("span.kind", icon(mappedKind(kind).icon), kind),
      // The end of a generated name tells siblings apart, so the middle is what gets cut.
      el("span.name", el("span", metadata.name.slice(0, -6)), el("span", metadata.name.slice(-6))),
      el("span.note", note),
      elsewhere.length > 0 && h("span.elsewhere", { "aria-hidden": "true" }, `${kind === "Pod" ? "on" : "leads to"} ${named(elsewhere)}`),
      children.length > 0 && el("span.hidden", `, leads to ${named(children)}`)));
}

function drawing(vertices, focus) {
  const used = [...new Set(vertices.map(({ column }) => column))].sort();
  const width = 100 / (Math.max(used.length, MIN_COLUMNS) - 1 + BOX);
  const left = ({ column }) => used.indexOf(column) * width;
  const height = Math.max(...vertices.map(({ row }) => row)) * ROW + BOX_HEIGHT;

  function edge(from, to) {
    const [x1, y1, x2, y2] = [left(from) + BOX * width, from.row * ROW + BOX_HEIGHT / 2, left(to), to.row * ROW + BOX_HEIGHT / 2];
    return h("path", { class: from.broken?.includes(to) ? "broken" : to.folded ? "" : describe(to)[0], d: `M${x1} ${y1}C${(x1 + x2) / 2} ${y1} ${(x1 + x2) / 2} ${y2} ${x2} ${y2}` });
  }

  function cross(from, to) {
    const style = { left: `${(left(from) + BOX * width + left(to)) / 2}%`, top: `${((from.row + to.row) * ROW + BOX_HEIGHT) / 2}px` };
    const label = `Requests fail between ${from.object.kind} ${from.object.metadata.name} and ${to.object.kind} ${to.object.metadata.name}`;
    return h("span.cross", { style, role: "img", "aria-label": label, title: label }, icon("close"));
  }

  const style = (vertex) => ({ "--left": `${left(vertex)}%`, "--top": `${vertex.row * ROW}px`, "--depth": vertex.depth });
  return h("div.graph", { style: { "--height": `${height}px`, "--width": `${BOX * width}%`, "--box-height": `${BOX_HEIGHT}px` } },
    h("svg", { viewBox: `0 0 100 ${height}`, preserveAspectRatio: "none", "aria-hidden": "true" }, vertices.flatMap((from) => from.children.map((to) => edge(from, to)))),
    el("ul", vertices.map((vertex) => box(vertex, style(vertex), focus))),
    vertices.flatMap((from) => from.children.filter((to) => from.broken?.includes(to)).map((to) => cross(from, to))));
}

function load(scope) {
  const sources = mappedSources(scope);
  const settled = sources.every(({ loaded, error }) => loaded || error), loaded = settled && sources.some((source) => source.loaded);
  const nodes = new Map(informer(KINDS.Node).items.map((node) => [node.metadata.name, node]));
  const findings = survey(scope).value?.findings ?? [];
  const objects = sources.flatMap(({ items }) => items), graph = topology(scope, objects);
  return {
    waiting: placeholder(loaded ? graph : { error: settled ? sources[0].error : null }, "applications"),
    unread: loaded && [...sources, survey(scope)].filter(({ error }) => error).map(({ error }) => el("p.muted", `The map is incomplete: ${error.message}`)),
    found: loaded && graph.loaded ? applications(objects, graph.value) : [],
    draw(application, focus) {
      const own = markFaults(application, findings);
      return h("section.card", { key: `${application.namespace}/${application.vertices[0].object.metadata.uid}` },
        el("div.card-head", el("h2", application.name), el("span.muted", application.namespace)),
        drawing(outline(layOut(application, nodes)), focus),
        own.length > 0 && el("ul", own.map(briefly)));
    },
  };
}

/** The map of the application that one object belongs to. */
export function MapPanel({ object: { metadata } }) {
  const { waiting, unread, found, draw } = load(metadata.namespace);
  const own = found.find(({ vertices }) => vertices.some(({ object }) => object.metadata.uid === metadata.uid));
  return el("div.stack", unread, own ? draw(own, metadata.uid) : el("div.card", waiting ?? emptyState("account_tree", "It is not part of a running application")));
}
MapPanel.props = ["kind", "object"];

export default {
  setup() {
    const [filter, limit] = [remembered("filter", ""), remembered("limit", PAGE)];
    return () => {
      const { waiting, unread, found, draw } = load(namespace.value);
      const names = ({ namespace, vertices }) => [namespace, ...vertices.map(({ object }) => object.metadata.name)].join(" ");
      const shown = filter.value ? found.filter((application) => matchesFilter(filter.value, names(application))) : found;
      const empty = found.length
        ? emptyState("search_off", "Nothing matches the filter")
        : emptyState("account_tree", "No applications yet", "Try ", el("code", "mk8s apply -f examples/05-shop.yaml"));
      return el("div.stack",
        heading("Map", waiting ? "\u00a0" : `${count(shown.length, "application")}, from route to node`, filterBox("Filter", filter)),
        unread,
        shown.length ? shown.slice(0, limit.value).map((application) => draw(application)) : el("div.card", waiting ?? empty),
        shown.length > limit.value && button("expand_more", "Show more", () => (limit.value += PAGE)));
    };
  },
};

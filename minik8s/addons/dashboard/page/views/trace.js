// One trace as a waterfall, with the rows that `mk8s trace` prints, each explained. A row opens to show its span's attributes.
import { reactive, ref } from "../lib/vue.js";
import { confirm } from "../dialogs.js";
import { el, h, icon, text } from "../dom.js";
import { Editor } from "../editor.js";
import { count, micros } from "../format.js";
import { call } from "../gateway.js";
import { poll } from "../live.js";
import { remembered } from "../place.js";
import { button, card, checkbox, emptyState, facts, filterBox, heading, matchesFilter, placeholder, referenceLink, scroller } from "../widgets.js";

const SERVICES = ["mk8s", "apiserver", "etcd", "kube-controller-manager", "kube-scheduler", "kubelet", "kube-proxy"];
const [PAGE, TICKS, PODS] = [400, 4, 3];

const colour = (service) => ({ "--service": `var(--series-${SERVICES.indexOf(service) + 1})` });
const process = ({ service, node }) => [service, node].filter(Boolean).join(" on ");

function openSource({ source: path, name }) {
  const body = ({ text: code, line }) => h(Editor, { text: code, line, language: "Python", editable: false });
  confirm({ title: path, wide: true, load: () => call("source", { path, name }), body });
}

/** Return the path of a span's source file: as a button that opens it, if it is among the `sources` that are installed here. */
function sourceLink(span, sources) {
  const path = span.source;
  return sources.includes(path) ? h("button.path", { type: "button", title: `Open ${path}`, onClick: () => openSource(span) }, path) : h("span.path", { title: path }, path);
}

/** Return the scheduler's weighted scores, with a row for each plugin and a column for each node. */
function scoreTable(nodes) {
  const row = (title, score) => el("tr", h("th", { scope: "row" }, title), nodes.map((node) => h("td", { class: { chosen: node.chosen } }, Math.round(100 * score(node.plugins)) / 100)));
  const head = ({ node, chosen }) => h("th", { scope: "col", class: { chosen } }, node, chosen && " (chosen)");
  return scroller("div.scores", "Scores", {}, el("table",
    el("thead", el("tr", h("th", { scope: "col" }, "Plugin"), nodes.map(head))),
    el("tbody", Object.keys(nodes[0].plugins).map((name) => row(name, (plugins) => plugins[name] ?? 0))),
    el("tfoot", row("Total", (plugins) => Object.values(plugins).reduce((sum, score) => sum + score, 0)))));
}

function details({ span, problem, scores }, origin, sources) {
  const attributes = Object.entries(span.attributes).filter(([key]) => key !== "scores" || !scores.length);
  return el("div.span-details", facts([
    ["Span", `${span.name} ${span.summary}`],
    ["Source", span.source && sourceLink(span, sources)],
    ["Process", process(span)],
    ["Starts at", micros(span.startMicros - origin)],
    ["Error", problem],
    ...attributes.map(([key, value]) => [key, [value].flat().map(text).join(", ")]),
  ]));
}

/** Return the card with the milestones of the first pods, and the wait before each. */
function milestones(pods) {
  const step = ({ text, waited, failed }, index) =>
    el("li", index > 0 && el("span.muted", icon("chevron_right"), micros(waited), icon("chevron_right")), el(failed ? "span.chip.bad" : "span.chip", failed && icon("error_outline"), text));
  const row = ({ namespace, name, node, milestones: steps }) =>
    el("li.finding", el("p.chain", referenceLink({ apiVersion: "v1", kind: "Pod", namespace, name }), node && el("span.muted", `on ${node}`)), el("ol.milestones", steps.map(step)));
  return pods.length > 0 && card("Milestones", pods.length > PODS && el("span.muted", `${PODS} of ${pods.length} pods: those with failures, then the slowest`), el("ul", pods.slice(0, PODS).map(row)));
}

/** Return the shortest axis that holds a duration and has round ticks. */
function axisFor(duration) {
  const unit = 10 ** Math.floor(Math.log10(duration / TICKS));
  return TICKS * unit * [1, 1.5, 2, 2.5, 3, 4, 5, 6, 8, 10].find((step) => TICKS * unit * step >= duration);
}

function waterfall(rows, origin, length, opened, sources) {
  const percent = (time) => `${(100 * time) / length}%`;
  const toggle = (id) => opened.delete(id) || opened.add(id);

  function item(row) {
    const { span, depth, problem, explanation, scores } = row, open = opened.has(span.spanId);
    return h("li.span-row", { key: span.spanId, style: { ...colour(span.service), "--depth": Math.min(depth, 6) } },
      h("button.span", { type: "button", class: { failed: problem, first: !depth }, "aria-expanded": open, onClick: () => toggle(span.spanId) },
        h("span.step", { title: `${process(span)}: ${row.text}` },
          el("span.dot"), el("span.hidden", `${process(span)}: `), el("span.label", row.text), problem && [icon("error_outline"), el("span.hidden", ", failed")]),
        el("span.track", h("span", { style: { left: percent(span.startMicros - origin), width: percent(span.durationMicros) } })),
        el("span.took", micros(span.durationMicros))),
      el("span.source", sourceLink(span, sources)),
      explanation && el("p.explanation", explanation),
      scores.length > 0 && scoreTable(scores),
      open && details(row, origin, sources));
  }

  const ticks = Array.from({ length: TICKS }, (_, index) => el("span", index ? micros((index * length) / TICKS) : "0"));
  return el("div.waterfall",
    h("div.span-row.axis", { "aria-hidden": "true" }, el("div.span", el("span.step", "Step"), el("span.ticks", ticks), el("span.took", "Took")), el("span.source", "Source")),
    el("ul", rows.map(item)));
}

export default {
  props: ["id"],
  setup(props) {
    const [filter, everything, limit, opened] = [remembered("filter", ""), remembered("everything", false), ref(PAGE), reactive(new Set())];
    const load = () => call("trace", { path: `/debug/tracing/traces/${encodeURIComponent(props.id)}`, everything: everything.value });
    const matches = (row) => matchesFilter(filter.value, [row.text, process(row.span), row.span.source].join(" "));

    return () => {
      const source = poll(`trace ${props.id}`, 2, load, everything.value);
      const crumbs = el("p.crumbs", h("a", { href: "#/traces" }, "Traces"), icon("chevron_right"), props.id.slice(0, 12));
      const { rows = [], pods, sources, spanCount, droppedSpans } = source.value ?? {};
      if (!rows.length) {
        const gone = emptyState("search_off", "There is no such trace", "Traces are kept in memory, and only for a while.");
        return el("div", crumbs, heading("Trace"), el("div.card", (source.error?.code !== 404 && placeholder(source, "this trace")) || gone));
      }
      const spans = rows.map(({ span }) => span), shown = rows.filter(matches);
      const origin = Math.min(...spans.map(({ startMicros }) => startMicros));
      const length = Math.max(...spans.map(({ startMicros, durationMicros }) => startMicros + durationMicros), origin + 1) - origin;
      const services = [...new Set(spans.map(({ service }) => service))];
      const note = `${micros(length)}, ${shown.length} of ${count(spanCount, "span")} shown${droppedSpans ? `; ${droppedSpans} more were dropped` : ""}`;
      return el("div.stack",
        el("div", crumbs, heading(rows[0].text, note, checkbox("All spans", everything), filterBox("Filter", filter))),
        milestones(pods),
        el("div.card",
          h("ul.toolbar.legend", { "aria-label": "Components" }, services.map((service) => h("li", { style: colour(service) }, el("span.dot"), service))),
          shown.length ? waterfall(shown.slice(0, limit.value), origin, axisFor(length), opened, sources) : emptyState("search_off", "Nothing matches the filter"),
          shown.length > limit.value && el("div.pager", button("expand_more", "Show more", () => (limit.value += PAGE)))));
    };
  },
};

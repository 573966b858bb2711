// The small parts that all views share.
import { ref, watch } from "./lib/vue.js";
import { referenceHref } from "./discovery.js";
import { el, h, icon } from "./dom.js";
import { span } from "./format.js";
import { objectHref } from "./kinds.js";

/** The time in milliseconds, updated each second. */
export const now = ref(Date.now());
setInterval(() => (now.value = Date.now()), 1000);

// A component of its own, so that the clock does not render whole tables again.
const Age = ({ time }) => h("time", { datetime: time, title: new Date(time).toLocaleString() }, span((now.value - Date.parse(time)) / 1000));
Age.props = ["time"];

export const age = (time) => (typeof time === "string" ? h(Age, { time }) : "");

export const badge = (status) => (status ? el(`span.badge.${status[0]}`, status[1]) : "");

export const objectLink = (kind, metadata) => h("a", { href: objectHref(kind, metadata) }, metadata.name);

/** Return "Kind name" for an owner or object reference, as a link if its kind is known. */
export function referenceLink(reference, namespace) {
  const href = referenceHref(reference, namespace);
  return el("span.reference", el("span.muted", reference.kind), " ", href ? h("a", { href }, reference.name) : reference.name);
}

export const button = (symbol, label, onClick, props = {}) =>
  h("button.button", { type: "button", onClick, ...props }, symbol ? icon(symbol) : "", label);

export const iconButton = (symbol, label, onClick, props = {}) =>
  h("button.icon-button", { type: "button", "aria-label": label, title: label, onClick, ...props }, icon(symbol));

/** Return a checkbox that is bound to a ref. */
export const checkbox = (label, state) =>
  el("label.check", h("input", { type: "checkbox", checked: state.value, onChange: (event) => (state.value = event.target.checked) }), label);

/** Return a labelled select. An option is a string, or `[value, label]`. */
export function select(label, options, value, choose) {
  const choices = options.map((option) => [option].flat()).map(([key, name = key]) => h("option", { key, value: key, selected: key === value }, name));
  return el("label.field", el("span", label), h("select", { onChange: (event) => choose(event.target.value) }, choices));
}

/** Return a filter box that is bound to a ref. The key "/" moves the focus to it. */
export const filterBox = (label, state) =>
  el("div.filter", icon("search"), h("input", {
    type: "search", "aria-label": label, placeholder: label, "aria-keyshortcuts": "/", value: state.value,
    onInput: (event) => (state.value = event.target.value),
  }));

/** Return a ref that takes a filter's text once the user has paused typing, for a filter that costs a request. */
export function settled(typed) {
  const text = ref(typed.value.trim());
  watch(typed, (latest, _before, onCleanup) => {
    const timer = setTimeout(() => (text.value = latest.trim()), 250);
    onCleanup(() => clearTimeout(timer));
  });
  return text;
}

/** Return whether the text contains every word of a filter. */
export const matchesFilter = (filter, text) => filter.toLowerCase().split(/\s+/).every((word) => text.toLowerCase().includes(word));

/** Return a view's heading, which also names the browser's tab. `note` is a line below it, or a badge beside it. */
export function heading(title, note, ...tools) {
  document.title = `${title} · minik8s`;
  return el("div.heading", el("div.titles", h("h1", { tabindex: -1 }, title), typeof note === "string" ? note && el("p.muted", note) : note), el("div.tools", tools));
}

export const card = (title, aside, ...body) =>
  h("section.card", { "aria-label": title }, el("div.card-head", el("h2", title), aside), body);

/** Return a definition list of the `[term, value]` pairs that have a value. */
export const facts = (pairs) =>
  el("dl.facts", pairs.filter(([, value]) => value === 0 || (value && value.length !== 0)).map(([term, value]) => el("div", el("dt", term), el("dd", value))));

export const emptyState = (symbol, title, ...advice) => el("div.empty", icon(symbol), el("p.title", title), advice.length ? el("p", advice) : "");

/** Return a bar that is filled to a fraction. The number must also stand beside it as text. */
export const meter = (fraction) =>
  h("span.meter", { "aria-hidden": "true", class: fraction > 0.9 ? "bad" : fraction > 0.75 ? "warn" : "" },
    h("span", { style: { width: `${100 * Math.min(fraction, 1)}%` } }));

/** Return what to show instead of data that has not loaded, or undefined once it has. `what` names the data. */
export function placeholder({ loaded, error }, what) {
  if (error?.code === 403) return emptyState("lock", `You may not see ${what}`, error.message);
  if (loaded) return undefined;
  if (error) return emptyState("cloud_off", `Cannot load ${what}`, error.message, el("br"), "Trying again…");
  return h("div.skeleton", { role: "status" }, el("span.hidden", `Loading ${what}`), el("span"), el("span"), el("span"));
}

/** Return a box that scrolls, which the keyboard can reach. */
export const scroller = (type, label, props, ...children) => h(type, { tabindex: 0, role: "group", "aria-label": label, ...props }, children);

/** Return the lines of a unified diff in colour. */
export function diffView(lines) {
  const line = (text) => (text.startsWith("@@") ? el("span.hunk", "⋯") : el({ "+": "ins", "-": "del" }[text[0]] ?? "span", `${text[0]} ${text.slice(1)}`));
  return scroller("pre.diff", "Changes", {}, lines.map(line));
}

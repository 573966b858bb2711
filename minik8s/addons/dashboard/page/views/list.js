// The list of any kind, with a filter.
import { computed, watch } from "../lib/vue.js";
import { columnsOf, usesPrinterColumns } from "../columns.js";
import { findKind } from "../discovery.js";
import { el, h } from "../dom.js";
import { count } from "../format.js";
import { KINDS } from "../kinds.js";
import { informer, release } from "../live.js";
import { namespace, remembered } from "../place.js";
import { table } from "../table.js";
import { checkbox, emptyState, filterBox, heading, matchesFilter, placeholder, settled } from "../widgets.js";

/** Return the view for a kind that is not loaded yet, or that the cluster does not serve. */
export function unknownKind(id, found) {
  const missing = emptyState("extension_off", "The cluster has no such kind", h("a", { href: "#/kinds" }, "See all kinds"));
  return el("div", heading(id ?? "Unknown kind"), el("div.card", placeholder(found, "the cluster's kinds") ?? missing));
}

function searchText(item, columns) {
  const labels = Object.entries(item.metadata.labels ?? {}).map((pair) => pair.join("="));
  return [...columns.map(({ value }) => value(item)).filter((value) => typeof value === "string"), ...labels].join(" ");
}

/** Matches the parts of a filter that the API server evaluates as a label selector, such as `app=web` or `tier in (a, b)`. */
const SELECTOR = /\S+\s+(?:in|notin)\s*\([^)]*\)|\S+=\S*/g;

export default {
  props: ["id"],
  setup(props) {
    const [filter, warningsOnly] = [remembered("filter", ""), remembered("warnings", false)];
    const typed = settled(filter), labelSelector = computed(() => typed.value.match(SELECTOR)?.map((term) => term.replace(/^,|,$/g, "")).join());
    watch(labelSelector, release);
    return () => {
      const found = findKind(props.id), { kind } = found;
      if (!kind) return unknownKind(props.id, found);
      const scope = kind.namespaced ? namespace.value : "";
      const [all, source] = ["", labelSelector.value].map((labelSelector) => informer(kind, scope, { labelSelector, table: usesPrinterColumns(kind) }));
      const words = filter.value.replace(SELECTOR, "").trim();
      const columns = source.loaded ? columnsOf(kind, scope, source.columns) : [];
      const items = source.items.filter(
        (item) => (!warningsOnly.value || item.type === "Warning") && (!words || matchesFilter(words, searchText(item, columns))),
      );
      const where = !kind.namespaced ? "in the cluster" : scope ? `in ${scope}` : "in all namespaces";
      const total = count(all.items.length, kind.kind, kind.title);
      const empty = all.items.length
        ? emptyState("search_off", "Nothing matches the filter", "It looks for words in every column and label. A term such as app=web is a label selector.")
        : emptyState(kind.icon, `No ${kind.title} ${where.replace("all namespaces", "any namespace")}`, "New ones appear here as soon as they are created.");
      return el("div",
        heading(kind.title, source.loaded && all.loaded ? `${items.length < all.items.length ? `${items.length} of ` : ""}${total} ${where}` : "\u00a0",
          kind === KINDS.Event && checkbox("Warnings only", warningsOnly),
          filterBox("Filter", filter)),
        el("div.card", placeholder(source, `${kind.title} ${where}`) ??
          (items.length ? table(kind.title, columns, items, { order: kind === KINDS.Event ? "Last seen" : "Name" }) : empty)));
    };
  },
};

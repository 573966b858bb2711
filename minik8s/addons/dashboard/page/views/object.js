// One object of any kind: its actions, and tabs for what its kind has.
import { actions } from "../actions.js";
import { findKind } from "../discovery.js";
import { el, h, icon } from "../dom.js";
import { draftKey } from "../editor.js";
import { isMapped } from "../graph.js";
import { KINDS, fieldsEqual, listHref, objectHref } from "../kinds.js";
import { can, informer } from "../live.js";
import { LogsPanel } from "../panels/logs.js";
import { ShellPanel } from "../panels/shell.js";
import { SummaryPanel } from "../panels/summary.js";
import { YamlPanel, orphanedDraft } from "../panels/yaml.js";
import { runsPods } from "../pods.js";
import { statusOf, terminating } from "../status.js";
import { badge, emptyState, heading, placeholder } from "../widgets.js";
import { unknownKind } from "./list.js";
import { MapPanel } from "./map.js";

function tabsOf(kind, { metadata }) {
  const pod = { namespace: metadata.namespace, name: kind === KINDS.Pod ? metadata.name : undefined };
  return [
    { id: "", title: "Summary", panel: SummaryPanel },
    isMapped(kind) && { id: "map", title: "Map", panel: MapPanel },
    runsPods(kind) && { id: "logs", title: "Logs", panel: LogsPanel },
    runsPods(kind) && { id: "shell", title: "Shell", panel: ShellPanel, hidden: can("create", KINDS.Pod, pod, "exec") === false },
    { id: "yaml", title: "YAML", panel: YamlPanel },
  ].filter(Boolean);
}

function content(kind, object, chosen) {
  const tabs = tabsOf(kind, object), current = tabs.find(({ id }) => id === chosen) ?? tabs[0];
  const link = (tab) => h("a", { key: tab.id, href: objectHref(kind, object.metadata, tab.id), "aria-current": tab === current ? "page" : undefined }, tab.title);
  return [
    object.metadata.deletionTimestamp && el("p.banner", `It is being deleted. ${terminating(object)}`),
    h("nav.tabs", { "aria-label": kind.kind }, tabs.filter((tab) => !tab.hidden || tab === current).map(link)),
    h(current.panel, { key: object.metadata.uid, kind, object }),
  ];
}

export default function ObjectView({ id, namespace, name, tab = "" }) {
  const found = findKind(id), { kind } = found;
  const orphan = () => orphanedDraft(draftKey(id, { namespace, name }));
  if (!kind) return el("div.stack", unknownKind(id, found), found.loaded && orphan());
  const source = informer(kind, namespace, { fieldSelector: fieldsEqual({ "metadata.name": name }) });
  const object = source.items.find(({ metadata }) => metadata.name === name);
  const gone = emptyState("search_off", `There is no ${kind.kind} of this name`, "It may have been deleted. If it is created, it appears here.");
  return el("div.stack",
    el("div",
      el("p.crumbs", h("a", { href: listHref(kind) }, kind.title), namespace && [icon("chevron_right"), namespace]),
      object ? heading(name, badge(statusOf(object)), actions(kind, object)) : heading(name)),
    object ? content(kind, object, tab) : ((source.loaded || source.error) && orphan()) || el("div.card", placeholder(source, `this ${kind.kind}`) ?? gone));
}
ObjectView.props = ["id", "namespace", "name", "tab"];

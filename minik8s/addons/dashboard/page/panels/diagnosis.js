// What `mk8s why` says: about one object, while something is wrong with it, and about a whole namespace or cluster.
import { referenceHref } from "../discovery.js";
import { el, h, icon } from "../dom.js";
import { count } from "../format.js";
import { call } from "../gateway.js";
import { apiPath } from "../kinds.js";
import { poll } from "../live.js";
import { namespace, remembered } from "../place.js";
import { badge, button, card, emptyState, placeholder, referenceLink, scroller } from "../widgets.js";

const ROWS = 5;
const TABS = { logs: ["logs", "Open the log"], yaml: ["yaml", "Edit the YAML"], events: ["", "See the events"] };
const HOPS = { ok: ["ok", "check"], failed: ["bad", "close"], unchecked: ["idle", "question_mark"] };

/** Return `{value, loaded, error}` with what the bare `mk8s why` finds in a namespace, or in all. */
export const survey = (scope) => poll(`survey ${scope}`, 4, () => call("survey", { namespace: scope }));

function verdict({ reasons, names, count: nodes, detail }) {
  const others = nodes > names.length ? ` and ${count(nodes - names.length, "other")}` : "";
  return el("li", el("strong", names.join(", "), others), ": ", reasons.join("; "), detail && el("span.muted", ` (${detail})`));
}

/** Return the advice, with the command that it ends in as code. */
function withCode(advice) {
  const start = advice.lastIndexOf(": mk8s ") + 2;
  return start > 1 ? [advice.slice(0, start), el("code", advice.slice(start))] : advice;
}

/** Return the link to the tab that a finding's advice names, or else to the log that it quotes or the field that it blames. */
function adviceLink({ link: named, cluster, path, log, field }) {
  const object = path.at(-1), implied = object.kind === "Pod" ? log.length > 0 && "logs" : field && "yaml";
  const link = named ?? (implied && { object, tab: implied });
  const href = link && !cluster && referenceHref(link.object);
  if (!href) return "";
  const [tab, label] = TABS[link.tab] ?? ["", "Open it"];
  const segments = [tab, ...(link.container ? [encodeURIComponent(link.container), link.previous && "previous"] : [])];
  return h("a", { href: [href, ...segments].filter(Boolean).join("/") }, label);
}

/** Return the objects on a finding's path, from the one at `start`. Those in a member cluster cannot be linked to. */
function chain({ path, cluster }, start) {
  const step = (reference, index) => (cluster && index ? el("span.reference", el("span.muted", reference.kind), ` ${reference.name}`) : referenceLink(reference));
  return [path.map((reference, index) => index >= start && [index > start && icon("chevron_right"), step(reference, index)]), cluster && el("span.muted", `in member ${cluster}`)];
}

const advise = (found) => (found.advice || found.link) && el("p.advice", icon("lightbulb"), el("span", withCode(found.advice), " ", adviceLink(found)));
const alike = ({ similar }) => similar > 0 && el("span.muted", `and ${similar} more like it`);

const unexplained = ({ role }) => role === "symptom" && el("p.muted", "This is a symptom. Its cause was not found in what was checked.");

/** Return a guess at a finding's cause, worded as one. */
const guessed = ({ possibleCause: guess }) => guess && [
  el("p.chain", el("span.muted", "Possible cause, not confirmed:"), referenceLink(guess.path.at(-1)), guess.message),
  guess.advice && el("p.muted", "If so: ", withCode(guess.advice)),
];
const hedged = ({ evidence, message }) => (evidence === "possible" ? `Possibly: ${message}` : message);

function finding(found) {
  const { reason, message, details, nodes, log, path, causedBy } = found;
  if (causedBy) return el("li.finding.symptom", el("p.chain", el("span.muted", found.evidence === "possible" ? "May lead to" : "Leads to"), referenceLink(path.at(-1)), `${reason}: ${message}`));
  return el("li.finding",
    el("p.chain", badge(["bad", reason]), chain(found, 1), alike(found)),
    el("p.cause", hedged(found)),
    details.length + nodes.length > 0 && el("ul", details.map((detail) => el("li", detail)), nodes.map(verdict)),
    log.length > 0 && scroller("pre.console", "Lines of its log", {}, log.join("\n")),
    unexplained(found),
    advise(found),
    guessed(found));
}

function hop({ name, state, message }) {
  const [tone, symbol] = HOPS[state];
  return el(`li.${tone}`, icon(symbol), el("span.hidden", `${state}: `), el("strong", name), el("span", message));
}

const remarksOf = ({ notes, unread }) => [...notes, ...unread.map((what) => `Could not read ${what}`)].map((remark) => el("p.remark.muted", remark));

/** Return a finding in brief: the object at the top, the cause, what else fails because of it, and the advice. */
export function briefly(found) {
  const { path, reason, cause, log, affects } = found, ends = path.length > 1 ? [path[0], path.at(-1)] : path;
  return el("li.finding",
    el("p.chain", badge(["bad", reason]), chain({ ...found, path: ends }, 0), path[0].namespace && el("span.muted", `in ${path[0].namespace}`), alike(found)),
    el("p.cause", hedged(found)),
    (cause || log.length > 0) && el("p.cause", cause || el("code", log.at(-1))),
    unexplained(found),
    affects.length > 0 && el("p.chain", el("span.muted", "Also affects"), affects.map((reference, index) => el("span", referenceLink(reference), index < affects.length - 1 && ","))),
    advise(found),
    guessed(found));
}

/** The card with everything that is wrong in the chosen namespace, causes first. */
export const Attention = {
  setup() {
    const all = remembered("all findings", false);
    return () => {
      const source = survey(namespace.value), { checked = [], unchecked = [], unread = [] } = source.value ?? {};
      const findings = source.value?.findings.filter(({ causedBy }) => !causedBy) ?? [];
      const shown = all.value ? findings : findings.slice(0, ROWS);
      const list = (title, items) => items.length > 0 && el("p.muted", `${title}: ${items.join("; ")}`);
      return card("Needs attention", findings.length > 0 && el("span.muted", count(findings.length, "finding")),
        placeholder(source, "the diagnosis") ?? [
          source.error && el("p.failure", `This may be out of date: ${source.error.message}`),
          findings.length ? el("ul", shown.map(briefly)) : emptyState("check_circle", unread.length ? "Nothing is wrong in what could be read" : "Nothing needs attention"),
          shown.length < findings.length && el("div.pager", button("expand_more", "Show all", () => (all.value = true))),
          remarksOf(source.value),
          checked.length + unchecked.length > 0 && el("details.remark", el("summary", "What was checked"), list("Checked", checked), list("Not checked", unchecked)),
        ]);
    };
  },
};

/** Return the card with an object's diagnosis, or nothing for a healthy object. */
export function diagnosis(kind, { metadata }) {
  const path = apiPath(kind, metadata.namespace, metadata.name);
  const { value, error } = poll(`why ${path}`, 4, () => call("why", { path }), metadata.resourceVersion);
  const isLastKnown = error?.code === 0 && value; // the banner reports the outage
  if (error && error.code !== 404 && !isLastKnown) return el("p.failure", `No diagnosis: ${error.message}`);
  if (!value || value.healthy) return "";
  return h("section.card.diagnosis", { "aria-label": "Diagnosis" },
    el("div.card-head", el("h2", icon("troubleshoot"), "Diagnosis"), el("span.muted", `It ${value.summary}`)),
    el("ul", value.findings.map(finding)),
    value.hops.length > 0 && h("ol.hops", { "aria-label": "The path of a request" }, value.hops.map(hop)),
    remarksOf(value));
}

// The control plane itself: the store's Raft members, the processes, and who holds each leader lease.
import { column, timeColumn } from "../columns.js";
import { el, h, icon } from "../dom.js";
import { bytes, span } from "../format.js";
import { api, call, connection } from "../gateway.js";
import { KINDS, defineKind } from "../kinds.js";
import { informer, poll } from "../live.js";
import { statusOf } from "../status.js";
import { table } from "../table.js";
import { badge, card, emptyState, facts, heading, now, objectLink, placeholder } from "../widgets.js";

const SLICES = defineKind("discovery.k8s.io/v1", "EndpointSlice", "endpointslices");
const ROLE_TONES = { Leader: "accent", Follower: "ok", Learner: "idle", "No leader": "warn", Unreachable: "bad" };
const STATE_TONES = { Running: "ok", Paused: "warn", "Not ready": "warn", Down: "bad" };
const NUMBER = { class: "number" };

const members = () => poll("members", 1, async () => (await api("GET", "/debug/etcd/members", { timeout: 5 })).members);
const leases = () => informer(KINDS.Lease, "", { fieldSelector: "metadata.namespace!=kube-node-lease" });
const stale = ({ loaded, error }) => Boolean(loaded && error) && badge(["warn", "Last known state"]);

function member({ name, url, role, term, commitIndex, appliedIndex, dbSize, error }) {
  const numbers = [["Term", term], ["Commit index", commitIndex], ["Applied index", appliedIndex], ["Size", dbSize && bytes(dbSize)]];
  return h("li.member", { key: name, class: ROLE_TONES[role] },
    el("div.node-head", el("h3", icon("storage"), name), badge([ROLE_TONES[role], role])),
    el("p.muted", url), facts(numbers), error && el("p.problem", error));
}

function Raft() {
  const source = members(), voters = (source.value ?? []).filter(({ role }) => role !== "Learner");
  const up = voters.filter(({ role }) => role !== "Unreachable").length, needed = Math.floor(voters.length / 2) + 1;
  const quorum = badge([up < needed ? "bad" : up < voters.length ? "warn" : "ok", `${up < needed ? "No quorum" : "Quorum"}: ${up} of ${voters.length} up, ${needed} needed`]);
  const alarms = [...new Set(voters.flatMap(({ alarms }) => alarms ?? []))];
  const alarm = alarms.length > 0 && badge(["bad", `Refuses writes: alarm ${alarms.join(", ")}`]);
  return card("Raft members", stale(source) || alarm || (source.loaded && quorum), placeholder(source, "the store's members") ?? el("ul.members", source.value.map(member)));
}

const stateColumn = (state) => column("State", (row) => state(row)[1], { cell: (row) => badge(state(row)) });

const PROCESSES = [
  column("Name", ({ name }) => name, { class: "name" }),
  stateColumn(({ state }) => [STATE_TONES[state], state]),
  column("PID", ({ pid }) => pid || "", NUMBER),
  column("Memory", ({ memory }) => memory, { ...NUMBER, cell: ({ memory }) => (memory ? bytes(memory) : "") }),
  column("Uptime", ({ age }) => age, { ...NUMBER, cell: ({ pid, age }) => (pid ? span(age) : "") }),
  column("Restarts", ({ restarts }) => restarts, NUMBER),
  column("Note", ({ detail, lastExit }) => detail || (lastExit && `The last one ${lastExit}`), { class: "prose muted" }),
];

function leaseStatus({ spec }) {
  if (!spec?.holderIdentity) return ["idle", "Free"];
  return now.value > Date.parse(spec.renewTime) + 1000 * spec.leaseDurationSeconds ? ["bad", "Expired"] : ["ok", "Held"];
}

/** Return the processes that the API knows of, for a cluster whose supervisor is not on this machine. */
function registered() {
  const servers = informer(SLICES, "default", { fieldSelector: "metadata.name=kubernetes" }).items;
  const leaders = leases().items.filter(({ metadata, spec }) => metadata.namespace === "kube-system" && spec?.holderIdentity);
  const rows = [
    ...(members().value ?? []).map(({ name, role }) => ["etcd", name, [ROLE_TONES[role], role]]),
    ...servers.flatMap(({ endpoints, ports }) => (endpoints ?? []).map(({ addresses }) => ["kube-apiserver", `${addresses[0]}:${ports[0].port}`, ["ok", "Serving"]])),
    ...leaders.map((lease) => [lease.metadata.name, lease.spec.holderIdentity, leaseStatus(lease)[0] === "ok" ? ["accent", "Leader"] : ["bad", "Lease expired"]]),
    ...informer(KINDS.Node).items.map((node) => ["kubelet", node.metadata.name, statusOf(node)]),
  ];
  return table("Processes", [column("Component", (row) => row[0], { class: "name" }), column("Instance", (row) => row[1], { class: "code" }), stateColumn((row) => row[2])], rows);
}

function Processes() {
  const source = poll("processes", 1, () => call("processes"));
  const elsewhere = source.value === null && el("span.muted", "Not supervised here: as the API knows them, without standbys");
  return card("Processes", stale(source) || elsewhere, placeholder(source, "the processes") ?? (elsewhere ? registered() : table("Processes", PROCESSES, source.value)));
}

const LEASES = [
  column("Lease", ({ metadata }) => metadata.name, { class: "name", cell: ({ metadata }) => objectLink(KINDS.Lease, metadata) }),
  column("Namespace", ({ metadata }) => metadata.namespace, { class: "muted" }),
  stateColumn(leaseStatus),
  column("Holder", ({ spec }) => spec?.holderIdentity, { class: "code" }),
  column("Transitions", ({ spec }) => spec?.leaseTransitions ?? 0, NUMBER),
  timeColumn("Renewed", ({ spec }) => spec?.renewTime),
];

function Leases() {
  const source = leases();
  return card("Leader leases", Boolean(connection.problem) && source.loaded && badge(["warn", "Last known state"]), placeholder(source, "leases") ??
    (source.items.length ? table("Leader leases", LEASES, source.items, { order: "Lease" }) : emptyState("timer", "No component has taken a lease")));
}

export default () =>
  el("div.stack", heading("Control plane", "The store, the processes and their leaders"), el(Raft), el(Leases), el(Processes));

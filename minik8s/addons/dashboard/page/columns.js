// The columns of lists. Kinds without an entry here, custom ones included, use the server's printer columns.
import { el, text } from "./dom.js";
import { bytes, cores, quantity } from "./format.js";
import { KINDS, builtIn } from "./kinds.js";
import { replicas, severity, statusOf } from "./status.js";
import { podUsage, usageOfNode } from "./usage.js";
import { age, badge, meter, objectLink, referenceLink } from "./widgets.js";

export const column = (title, value, more = {}) => ({ title, value, ...more });
const NUMBER = { class: "number" };

/** Return a column that shows the time since a timestamp, and sorts the latest first. */
export const timeColumn = (title, time) => column(title, (item) => -Date.parse(time(item)) || 0, { ...NUMBER, cell: (item) => age(time(item)) });

export const eventTime = (event) => event.series?.lastObservedTime ?? event.lastTimestamp ?? event.eventTime ?? event.metadata.creationTimestamp;
export const eventStatus = ({ type, reason }) => [type === "Warning" ? "warn" : "idle", reason || type];

const STATUS = column("Status", (item) => `${severity(item)} ${statusOf(item)?.[1]}`, { cell: (item) => badge(statusOf(item)) });
const NAMESPACE = column("Namespace", (item) => item.metadata.namespace, { class: "muted" });
const AGE = timeColumn("Age", (item) => item.metadata.creationTimestamp);
const IMAGES = column("Images", ({ spec }) => spec.template.spec.containers.map(({ image }) => image).join(", "), { class: "code" });
const WORKLOAD = () => [STATUS, column("Ready", (item) => replicas(item).join("/"), NUMBER), IMAGES];

const printed = (title, more) => column(title, (item) => item.printed[title], more);

const linkColumn = (title, kind, name) =>
  column(title, name, { cell: (item) => (name(item) ? objectLink(kind, { name: name(item) }) : "") });

const usageColumn = (title, used, format) =>
  column(title, (item) => used(item) ?? -1, { ...NUMBER, cell: (item) => (used(item) === undefined ? el("span.muted", "–") : format(used(item))) });

function nodeMeter(title, resource, format) {
  const used = (node) => usageOfNode(node.metadata.name)?.[resource];
  const cell = (node) =>
    used(node) === undefined ? el("span.muted", "–") : el("span.metered", meter(used(node) / quantity(node.status.allocatable?.[resource])), format(used(node)));
  return column(title, (node) => used(node) ?? -1, { cell });
}

const addresses = ({ status }) => (status?.loadBalancer?.ingress ?? []).map(({ ip, hostname }) => ip ?? hostname).join(", ");
export const ports = ({ spec }) => (spec.ports ?? []).map(({ port, nodePort, protocol }) => `${port}${nodePort ? `:${nodePort}` : ""}/${protocol}`).join(", ");
export const hosts = ({ spec }) => [...new Set((spec.rules ?? [{}]).map(({ host }) => host ?? "*"))].join(", ");

const OWN = {
  Pod: (namespace) => {
    const usage = podUsage(namespace);
    return [
      STATUS,
      printed("Ready", NUMBER),
      column("Restarts", (pod) => parseInt(pod.printed.Restarts), NUMBER),
      usageColumn("CPU", (pod) => usage(pod)?.cpu, cores),
      usageColumn("Memory", (pod) => usage(pod)?.memory, bytes),
      linkColumn("Node", KINDS.Node, (pod) => pod.spec.nodeName),
    ];
  },
  Deployment: WORKLOAD,
  StatefulSet: WORKLOAD,
  DaemonSet: WORKLOAD,
  ReplicaSet: WORKLOAD,
  Job: () => [STATUS, printed("Completions", NUMBER), IMAGES],
  CronJob: () => [STATUS, column("Schedule", ({ spec }) => spec.schedule, { class: "code" }), timeColumn("Last run", ({ status }) => status?.lastScheduleTime)],
  Service: () => [
    column("Type", ({ spec }) => spec.type),
    column("Cluster IP", ({ spec }) => spec.clusterIP ?? spec.externalName, { class: "code" }),
    column("External IP", (item) => item.printed["External-IP"].replace("<none>", ""), { class: "code" }),
    column("Ports", ports, { class: "code" }),
  ],
  Ingress: () => [column("Class", ({ spec }) => spec.ingressClassName), column("Hosts", hosts), column("Address", addresses, { class: "code" })],
  PersistentVolumeClaim: () => [
    STATUS,
    column("Capacity", ({ spec, status }) => status?.capacity?.storage ?? spec.resources?.requests?.storage, NUMBER),
    column("Class", ({ spec }) => spec.storageClassName),
    linkColumn("Volume", KINDS.PersistentVolume, ({ spec }) => spec.volumeName),
  ],
  PersistentVolume: () => [
    STATUS,
    column("Capacity", ({ spec }) => spec.capacity?.storage, NUMBER),
    column("Class", ({ spec }) => spec.storageClassName),
    column("Claim", ({ spec }) => spec.claimRef?.name, { cell: ({ spec }) => (spec.claimRef ? objectLink(KINDS.PersistentVolumeClaim, spec.claimRef) : "") }),
  ],
  Namespace: () => [STATUS],
  Node: () => [
    STATUS,
    nodeMeter("CPU", "cpu", cores),
    nodeMeter("Memory", "memory", bytes),
    column("Address", ({ status }) => status?.addresses?.find(({ type }) => type === "InternalIP")?.address, { class: "code" }),
    column("Version", ({ status }) => status?.nodeInfo?.kubeletVersion),
  ],
};

/** Return the columns of events; `object` adds the one that says what each is about. */
export const eventColumns = ({ object = true, namespace = false } = {}) =>
  [
    column("Reason", ({ type, reason }) => `${type} ${reason}`, { cell: (event) => badge(eventStatus(event)) }),
    namespace && NAMESPACE,
    object && column("Object", ({ involvedObject: { kind, name } }) => `${kind} ${name}`, { cell: (event) => referenceLink(event.involvedObject) }),
    column("Message", (event) => event.message, { class: "prose" }),
    column("Count", (event) => event.series?.count ?? event.count ?? 1, NUMBER),
    timeColumn("Last seen", eventTime),
  ].filter(Boolean);

/** Return whether a kind's list needs the server's printer columns. */
export const usesPrinterColumns = (kind) => !(builtIn(kind) && (kind.kind in OWN || kind === KINDS.Event));

function printerColumns(definitions) {
  const numeric = ({ type }) => type === "integer" || type === "number";
  const cell = (definition, index) => ({ cells = [] }) => (numeric(definition) && typeof cells[index] === "number" ? cells[index] : text(cells[index]));
  return definitions.flatMap((definition, index) =>
    definition.priority || ["Name", "Age", "Created At"].includes(definition.name)
      ? []
      : column(definition.name, cell(definition, index), numeric(definition) ? NUMBER : { class: "wraps" }),
  );
}

/** Return the columns of a kind's list in a namespace, or in all. `definitions` are the server's printer columns. */
export function columnsOf(kind, namespace, definitions = []) {
  if (kind === KINDS.Event) return eventColumns({ namespace: !namespace });
  const own = usesPrinterColumns(kind) ? printerColumns(definitions) : OWN[kind.kind](namespace);
  const cell = (item) => [objectLink(kind, item.metadata), item.metadata.deletionTimestamp && !own.includes(STATUS) && [" ", badge(statusOf(item))]];
  return [column("Name", (item) => item.metadata.name, { class: "name", cell }), ...(kind.namespaced && !namespace ? [NAMESPACE] : []), ...own, AGE];
}

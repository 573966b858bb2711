// Sums an object up in a word and a tone: "ok", "warn" (not there yet), "bad" (needs a person) or "idle".
import { builtIn } from "./kinds.js";

const STARTING = /^(Pending|ContainerCreating|PodInitializing|Init:\d.*|SchedulingGated)$/;

/** Return the object's conditions, whatever a custom resource keeps in that field. */
export const conditions = (object) => [object.status?.conditions ?? []].flat().filter((condition) => condition?.type);

const condition = (object, type) => conditions(object).find((found) => found.type === type);
const holds = (object, type) => condition(object, type)?.status === "True";

const isSidecar = (pod, name) => pod.spec.initContainers?.some((container) => container.name === name && container.restartPolicy === "Always");

/** Return the status of the init container that a pod is waiting for, or undefined. */
export const blockingInit = (pod) =>
  holds(pod, "Initialized") ? undefined : pod.status?.initContainerStatuses?.find(({ name, state, started }) => (isSidecar(pod, name) ? !started : state?.terminated?.exitCode !== 0));

/** Return the status of one container of a pod. */
export function containerStatus({ state = {}, ready } = {}) {
  if (state.running) return ready ? ["ok", "Running"] : ["warn", "Not ready"];
  if (state.terminated) return [state.terminated.exitCode ? "bad" : "idle", state.terminated.reason || "Terminated"];
  const reason = state.waiting?.reason || "Pending";
  return [STARTING.test(reason) ? "warn" : "bad", reason];
}

function pod(object) {
  const { phase = "Pending", reason, containerStatuses = [], initContainerStatuses = [] } = object.status ?? {};
  if (phase === "Succeeded") return ["idle", "Completed"];
  if (reason) return ["bad", reason];
  const failing = (statuses) => statuses.map(containerStatus).find(([tone]) => tone === "bad");
  if (failing(initContainerStatuses)) return ["bad", `Init:${failing(initContainerStatuses)[1]}`];
  if (failing(containerStatuses)) return failing(containerStatuses);
  if (phase === "Running") return holds(object, "Ready") ? ["ok", "Running"] : ["warn", "Not ready"];
  if (phase !== "Pending") return ["bad", phase];
  if (condition(object, "PodScheduled")?.reason === "Unschedulable") return ["bad", "Unschedulable"];
  return ["warn", containerStatuses[0]?.state?.waiting?.reason ?? "Pending"];
}

/** Return how many of a workload's pods are ready, and how many it wants. */
export const replicas = ({ kind, spec, status = {} }) =>
  kind === "DaemonSet" ? [status.numberReady ?? 0, status.desiredNumberScheduled ?? 0] : [status.readyReplicas ?? 0, spec.replicas ?? 0];

function workload(object) {
  const [ready, wanted] = replicas(object);
  const updated = object.status?.updatedReplicas ?? object.status?.updatedNumberScheduled ?? (object.kind === "ReplicaSet" ? wanted : 0);
  if (condition(object, "Progressing")?.status === "False" || holds(object, "ReplicaFailure")) return ["bad", "Stalled"];
  if (object.spec.paused) return ["idle", "Paused"];
  if (!wanted) return ["idle", "Scaled to zero"];
  if (!ready) return ["warn", "Unavailable"];
  const rolling = object.kind === "Deployment" && (updated < wanted || object.status.replicas > updated);
  return rolling ? ["warn", "Updating"] : ready < wanted ? ["warn", "Degraded"] : ["ok", "Available"];
}

function job(object) {
  if (holds(object, "Failed")) return ["bad", "Failed"];
  if (holds(object, "Complete")) return ["idle", "Complete"];
  return object.spec.suspend ? ["idle", "Suspended"] : ["ok", "Running"];
}

function node(object) {
  if (!holds(object, "Ready")) return ["bad", "NotReady"];
  const pressure = conditions(object).find(({ type, status }) => type.endsWith("Pressure") && status === "True");
  return pressure ? ["warn", pressure.type] : object.spec.unschedulable ? ["warn", "Cordoned"] : ["ok", "Ready"];
}

const PHASES = { Bound: "ok", Available: "ok", Active: "ok", Released: "idle", Lost: "bad", Failed: "bad" };
const phased = ({ status: { phase = "Pending" } = {} }) => [PHASES[phase] ?? "warn", phase];

const RULES = {
  Pod: pod,
  Deployment: workload,
  StatefulSet: workload,
  DaemonSet: workload,
  ReplicaSet: workload,
  Job: job,
  CronJob: ({ spec }) => (spec.suspend ? ["idle", "Suspended"] : ["ok", "Scheduled"]),
  Node: node,
  Namespace: phased,
  PersistentVolume: phased,
  PersistentVolumeClaim: phased,
};

const known = new WeakMap(); // a changed object is a new object

/** Return `[tone, word]` for an object, or undefined if its kind has no notion of health. */
export function statusOf(object) {
  if (!known.has(object)) known.set(object, compute(object));
  return known.get(object);
}

function compute(object) {
  if (object.metadata.deletionTimestamp) return ["warn", "Terminating"];
  const rule = builtIn(object) && RULES[object.kind];
  if (rule) return rule(object);
  if (condition(object, "Ready")) return holds(object, "Ready") ? ["ok", "Ready"] : ["warn", "Not ready"];
}

/** Return a sentence about what keeps an object that is being deleted. */
export function terminating({ metadata: { finalizers = [], deletionGracePeriodSeconds: grace }, status }) {
  if (finalizers.length) return `It stays until its finalizers are removed: ${finalizers.join(", ")}.`;
  return grace ? "It stays until its node reports that its containers have stopped." : status?.phase === "Terminating" ? "It stays until everything in it is deleted." : "";
}

/** Return a number that sorts objects with problems first. */
export const severity = (object) => ["bad", "warn", "ok", "idle", undefined].indexOf(statusOf(object)?.[0]);

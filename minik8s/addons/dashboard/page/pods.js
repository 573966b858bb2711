// Finds the pods of an object, and lets the user choose one of their containers.
import { computed, ref } from "./lib/vue.js";
import { byName } from "./format.js";
import { isMapped } from "./graph.js";
import { KINDS, fieldsEqual } from "./kinds.js";
import { informer } from "./live.js";
import { route } from "./place.js";
import { blockingInit, containerStatus } from "./status.js";
import { select } from "./widgets.js";

const OWNS = { Deployment: KINDS.ReplicaSet, CronJob: KINDS.Job };

const controllerOf = ({ metadata }) => metadata.ownerReferences?.find((reference) => reference.controller)?.uid;

/** Return whether objects of this kind are pods or own them. */
export const runsPods = (kind) => isMapped(kind) && kind !== KINDS.Service && kind !== KINDS.Ingress;

/** Return `{items, loaded, error}` with the pods that an object is, owns, selects or hosts. */
export function podsOf(kind, object) {
  const { namespace, name, uid } = object.metadata;
  if (kind === KINDS.Pod) return { items: [object], loaded: true };
  if (kind === KINDS.Node) return informer(KINDS.Pod, "", { fieldSelector: fieldsEqual({ "spec.nodeName": name }) });
  if (kind === KINDS.Service) {
    const labelSelector = Object.entries(object.spec.selector ?? {}).map((pair) => pair.join("=")).join();
    return labelSelector ? informer(KINDS.Pod, namespace, { labelSelector }) : { items: [], loaded: true };
  }
  const pods = informer(KINDS.Pod, namespace), between = OWNS[kind.kind] ? informer(OWNS[kind.kind], namespace) : { items: [], loaded: true };
  const owners = new Set([uid, ...between.items.filter((child) => controllerOf(child) === uid).map(({ metadata }) => metadata.uid)]);
  return { items: pods.items.filter((pod) => owners.has(controllerOf(pod))).sort(byName), loaded: pods.loaded && between.loaded, error: pods.error ?? between.error };
}

export const containersOf = ({ spec }) => [...spec.containers, ...(spec.initContainers ?? []), ...(spec.ephemeralContainers ?? [])];

export function statusOfContainer({ status = {} }, name) {
  return [status.containerStatuses, status.initContainerStatuses, status.ephemeralContainerStatuses].flat().find((found) => found?.name === name);
}

/** Return the container to look at first: one that holds the pod up or fails, else the pod's default one. */
function firstContainer(pod) {
  const failing = pod.status?.containerStatuses?.find((status) => containerStatus(status)[0] === "bad" || (status.restartCount && !status.ready));
  const preferred = pod.metadata.annotations?.["kubectl.kubernetes.io/default-container"];
  return (blockingInit(pod) ?? failing ?? pod.spec.containers.find(({ name }) => name === preferred) ?? pod.spec.containers[0]).name;
}

const namesOf = (pod) => containersOf(pod).map(({ name }) => name);

/**
 * Return the state of a choice of pod and container among those of `props.object`, with `controls()` to change it.
 * `chosen` lists each `{pod, container}`: one, or with `many`, at first one for every pod. A link may name the container.
 * It moves on when its pod goes. `controls(shown, onChoice)` can show an earlier choice instead, and report the user's.
 */
export function useContainerChoice(props, { many = false } = {}) {
  const [podName, containerName] = [ref(""), ref(route.value[5] ?? "")];
  const source = computed(() => podsOf(props.kind, props.object));
  const offersAll = computed(() => many && source.value.items.length > 1);
  let last; // the choice stays while its pod exists, whatever other pods appear
  const pods = computed(() => {
    const { items } = source.value, named = (name) => items.find(({ metadata }) => metadata.name === name);
    if (offersAll.value && !named(podName.value)) return items;
    const pod = named(podName.value) ?? named(last) ?? items.find(({ metadata, status }) => status?.phase === "Running" && !metadata.deletionTimestamp) ?? items[0];
    last = pod?.metadata.name;
    return pod ? [pod] : [];
  });
  const names = computed(() => [...new Set(pods.value.flatMap(namesOf))]);
  const firsts = new Map(); // nor does the container change under the user, unless the pod's initialization moves on
  function first(pod) {
    const stage = `${pod.metadata.uid}/${blockingInit(pod)?.name}`;
    if (!firsts.has(stage)) firsts.set(stage, firstContainer(pod));
    return firsts.get(stage);
  }
  const chosen = computed(() => {
    const name = containerName.value;
    return names.value.includes(name)
      ? pods.value.filter((pod) => namesOf(pod).includes(name)).map((pod) => ({ pod, container: name }))
      : pods.value.map((pod) => ({ pod, container: first(pod) }));
  });
  function controls(shown = chosen.value, onChoice) {
    const [{ pod, container }] = shown, mixed = shown.some((other) => other.container !== container);
    const podNames = new Set([...(offersAll.value ? [["", "All pods"]] : []), ...[...source.value.items, pod].map(({ metadata }) => metadata.name)]);
    const choose = (choice) => (name) => ((choice.value = name), onChoice?.());
    return [
      props.kind !== KINDS.Pod && select("Pod", [...podNames], shown.length > 1 ? "" : pod.metadata.name, choose(podName)),
      select("Container", [...(mixed ? [["", "Differs by pod"]] : []), ...new Set([...names.value, container])], mixed ? "" : container, choose(containerName)),
    ];
  }
  return { source, chosen, controls };
}

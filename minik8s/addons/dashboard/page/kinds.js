// The kinds that have a place in the navigation, and the paths and links of any kind. Others come from discovery.js.

/** Return the description of a kind. Its `id` is the name that kubectl takes, such as "deployments.apps". */
export function defineKind(apiVersion, kind, plural, more = {}) {
  const group = apiVersion.includes("/") ? apiVersion.split("/")[0] : "";
  const id = group ? `${plural}.${group}` : plural;
  const singular = kind.toLowerCase();
  const shared = [...singular].findIndex((letter, index) => letter !== plural[index]);
  const stem = shared < 0 ? kind.length : shared;
  const title = stem < kind.length - 1 ? kind : kind.slice(0, stem) + plural.slice(stem);
  return { id, apiVersion, group, kind, plural, title, namespaced: true, icon: "extension", ...more };
}

const CLUSTER = { namespaced: false };

export const KINDS = Object.fromEntries(
  [
    ["v1", "Pod", "pods", { icon: "view_in_ar", printed: true }],
    ["apps/v1", "Deployment", "deployments", { icon: "layers", scalable: true, restartable: true }],
    ["apps/v1", "StatefulSet", "statefulsets", { icon: "format_list_numbered", scalable: true, restartable: true }],
    ["apps/v1", "DaemonSet", "daemonsets", { icon: "grid_view", restartable: true }],
    ["apps/v1", "ReplicaSet", "replicasets", { icon: "filter_none", scalable: true }],
    ["batch/v1", "Job", "jobs", { icon: "task_alt", printed: true }],
    ["batch/v1", "CronJob", "cronjobs", { icon: "schedule" }],
    ["autoscaling/v2", "HorizontalPodAutoscaler", "horizontalpodautoscalers", { icon: "speed", short: "Autoscalers" }],
    ["v1", "Service", "services", { icon: "lan", printed: true }],
    ["networking.k8s.io/v1", "Ingress", "ingresses", { icon: "alt_route" }],
    ["networking.k8s.io/v1", "NetworkPolicy", "networkpolicies", { icon: "policy", short: "Network policies" }],
    ["v1", "PersistentVolumeClaim", "persistentvolumeclaims", { icon: "inventory_2", short: "Volume claims" }],
    ["v1", "PersistentVolume", "persistentvolumes", { ...CLUSTER, icon: "storage", short: "Volumes" }],
    ["storage.k8s.io/v1", "StorageClass", "storageclasses", { ...CLUSTER, icon: "category", short: "Storage classes" }],
    ["v1", "ConfigMap", "configmaps", { icon: "description" }],
    ["v1", "Secret", "secrets", { icon: "key" }],
    ["v1", "ServiceAccount", "serviceaccounts", { icon: "badge", short: "Service accounts" }],
    ["rbac.authorization.k8s.io/v1", "Role", "roles", { icon: "verified_user" }],
    ["rbac.authorization.k8s.io/v1", "RoleBinding", "rolebindings", { icon: "link", short: "Role bindings" }],
    ["rbac.authorization.k8s.io/v1", "ClusterRole", "clusterroles", { ...CLUSTER, icon: "verified_user", short: "Cluster roles" }],
    ["rbac.authorization.k8s.io/v1", "ClusterRoleBinding", "clusterrolebindings", { ...CLUSTER, icon: "link", short: "Cluster role bindings" }],
    ["v1", "Node", "nodes", { ...CLUSTER, icon: "dns" }],
    ["v1", "Namespace", "namespaces", { ...CLUSTER, icon: "folder" }],
    ["v1", "Event", "events", { icon: "notifications" }],
    ["coordination.k8s.io/v1", "Lease", "leases", { icon: "timer" }],
    ["apiextensions.k8s.io/v1", "CustomResourceDefinition", "customresourcedefinitions", CLUSTER],
  ].map((row) => [row[1], defineKind(...row)]),
);

/** Return the entry of KINDS for an object or a reference, or undefined. A custom kind may share a built-in name. */
export const builtIn = ({ apiVersion, kind }) => (KINDS[kind]?.apiVersion === apiVersion ? KINDS[kind] : undefined);

/** Return the API path of a collection, an object or a subresource. */
export function apiPath(kind, namespace, name, subresource) {
  const scope = kind.namespaced && namespace ? ["namespaces", namespace] : [];
  const segments = [...scope, kind.plural, name, subresource].filter(Boolean).map(encodeURIComponent);
  return `/${kind.group ? "apis" : "api"}/${kind.apiVersion}/${segments.join("/")}`;
}

/** Return the page's link to a kind's list. */
export const listHref = (kind) => `#/list/${kind.id}`;

/** Return the page's link to an object, or to one of its tabs. */
export function objectHref(kind, { namespace, name }, tab) {
  const segments = [kind.id, (kind.namespaced && namespace) || "-", name, tab].filter(Boolean);
  return `#/object/${segments.map(encodeURIComponent).join("/")}`;
}

/** Return a field selector for equal values. */
export const fieldsEqual = (fields) =>
  Object.entries(fields).map(([field, value]) => `${field}=${value.replace(/[\\,=]/g, "\\$&")}`).join(",");

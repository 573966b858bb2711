"""Makes a cluster a hub: installs the federation API, and starts the add-on if the cluster is a local one."""

import time
from collections.abc import Iterator

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.cli.federation.crds import DEFINITIONS
from minik8s.cli.localcluster.lookup import home_of
from minik8s.cli.util.errors import CliError
from minik8s.cluster import ClusterError
from minik8s.cluster.certs import credentials
from minik8s.cluster.planning import federation
from minik8s.cluster.planning.fullplan import full_plan
from minik8s.cluster.processes import control
from minik8s.cluster.state import disk
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.kubeclient.config.kubeconfig import Config
from minik8s.kubeclient.federation import (
    API_VERSION,
    GROUP,
    JOB_MANAGER,
    MANAGED_BY,
    MANAGED_BY_LABEL,
    NAMESPACE,
    RUNS_IN_HUB,
)
from minik8s.kubeclient.rest import APPLY_PATCH, ApiError, Client
from minik8s.util import wait
from minik8s.util.host import statefile

RBAC = "rbac.authorization.k8s.io/v1"
_ADMISSION = "admissionregistration.k8s.io/v1"
_WORKLOADS = {"apps": ["deployments", "statefulsets", "daemonsets"], "batch": ["cronjobs"]}

#: Whether the PropagationPolicy ``params`` selects ``object``. It mirrors the add-on's ``selection.precision``.
_SELECTED = """
params.spec.resourceSelectors.exists(s,
  s.kind == request.kind.kind && s.apiVersion.startsWith(request.kind.group + '/') &&
  (has(s.name) ? s.name == object.metadata.?name.orValue('') : \
!has(s.labelSelector) || [object.metadata.?labels.orValue({})].all(l,
    s.labelSelector.?matchLabels.orValue({}).all(k, k in l && l[k] == s.labelSelector.matchLabels[k]) &&
    s.labelSelector.?matchExpressions.orValue([]).all(e,
      (e.operator in ['In', 'Exists']) ==
      (e.key in l && (e.operator in ['Exists', 'DoesNotExist'] || l[e.key] in e.?values.orValue([])))))))
""".strip()
#: A workload that the hub runs may have data there, so only the add-on takes it over.
_NOT_RUNNING = (
    f"(oldObject == null || ('{MANAGED_BY_LABEL}' in oldObject.metadata.?labels.orValue({{}}) && "
    f"!('{RUNS_IN_HUB}' in object.metadata.?annotations.orValue({{}}))))"
)
_PROPAGATABLE = (
    f"!request.namespace.startsWith('kube-') && request.namespace != '{NAMESPACE}' && "
    "!object.metadata.?ownerReferences.orValue([]).exists(o, o.?controller.orValue(false))"
)


async def apply(client: Client, plural: str, obj: Object) -> Object:
    """Create or update an object by server-side apply, and return it."""
    api = client.resource(obj["apiVersion"], plural)
    name = meta.name(obj)
    namespace = meta.namespace(obj)
    return await api.patch(name, obj, namespace, content_type=APPLY_PATCH, field_manager="mk8s-federation", force=True)


def named(api_version: str, kind: str, name: str, namespace: str = "", **fields: object) -> Object:
    """Build an object from its identity and top-level fields."""
    metadata = {"name": name, **({"namespace": namespace} if namespace else {})}
    return {"apiVersion": api_version, "kind": kind, "metadata": metadata, **fields}


def role_binding(name: str, role: str, subject: Object) -> Object:
    """Build a ClusterRoleBinding with one subject."""
    reference = {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": role}
    return named(RBAC, "ClusterRoleBinding", name, roleRef=reference, subjects=[subject])


def _rule(groups: str, resources: str, verbs: str) -> Object:
    return {"apiGroups": groups.split(","), "resources": resources.split(), "verbs": verbs.split()}


def _role() -> Object:
    """Return the add-on's ClusterRole in the hub. It reads every kind, since a policy may select any."""
    rules = [
        _rule("*", "*", "get list watch"),
        _rule(GROUP, "*", "create update patch delete"),
        _rule(",events.k8s.io", "events", "create patch"),
        _rule("coordination.k8s.io", "leases", "create"),
        {**_rule("coordination.k8s.io", "leases", "update"), "resourceNames": ["federation"]},
        _rule("", "pods persistentvolumeclaims", "create"),  # as a dry run, to ask the hub's admission
        _rule("", "pods", "delete"),
        _rule("apps", "replicasets", "delete"),
        _rule("batch", "jobs/status", "update"),
    ]
    for group, plurals in _WORKLOADS.items():
        rules.append(_rule(group, " ".join(plurals), "patch"))
        rules.append(_rule(group, " ".join(f"{plural}/status" for plural in plurals), "update"))
    return named(RBAC, "ClusterRole", federation.USER, rules=rules)


def _admission_objects() -> Iterator[tuple[str, Object]]:
    """Yield the policies that mark a selected workload as it is stored, before the hub's controllers can start it."""
    label = f"Object{{metadata: Object.metadata{{labels: {{'{MANAGED_BY_LABEL}': '{MANAGED_BY}'}}}}}}"
    manager = f"Object{{spec: Object.spec{{managedBy: '{JOB_MANAGER}'}}}}"
    for name, resources, operations, applies, mutation in (
        (f"workloads.{GROUP}", _WORKLOADS, ["CREATE", "UPDATE"], _NOT_RUNNING, label),
        (f"jobs.{GROUP}", {"batch": ["jobs"]}, ["CREATE"], "!has(object.spec.managedBy)", manager),
    ):
        rules = [
            {"apiGroups": [group], "apiVersions": ["v1"], "operations": operations, "resources": plurals}
            for group, plurals in resources.items()
        ]
        policy = {
            "paramKind": {"apiVersion": API_VERSION, "kind": "PropagationPolicy"},
            "matchConstraints": {"resourceRules": rules},
            "matchConditions": [
                {"name": "propagatable", "expression": f"{applies} && {_PROPAGATABLE}"},
                {"name": "selected", "expression": _SELECTED},
            ],
            "mutations": [{"patchType": "ApplyConfiguration", "applyConfiguration": {"expression": mutation}}],
            "failurePolicy": "Ignore",
            "reinvocationPolicy": "Never",
        }
        binding = {"policyName": name, "paramRef": {"selector": {}, "parameterNotFoundAction": "Allow"}}
        yield "mutatingadmissionpolicies", named(_ADMISSION, "MutatingAdmissionPolicy", name, spec=policy)
        yield "mutatingadmissionpolicybindings", named(_ADMISSION, "MutatingAdmissionPolicyBinding", name, spec=binding)


async def install(hub: Client, deadline: float) -> None:
    """Install or update the federation API in the hub, and wait until it is served. ``deadline`` is monotonic time."""
    await apply(hub, "namespaces", named("v1", "Namespace", NAMESPACE))
    for definition in DEFINITIONS:
        await apply(hub, "customresourcedefinitions", definition)
    await apply(hub, "clusterroles", _role())
    user = {"apiGroup": "rbac.authorization.k8s.io", "kind": "User", "name": federation.USER}
    await apply(hub, "clusterrolebindings", role_binding(federation.USER, federation.USER, user))
    for definition in DEFINITIONS:
        await _await_served(hub, definition["spec"]["names"]["plural"], deadline)
    served = {row["name"] for row in (await hub.json("GET", f"/apis/{_ADMISSION}"))["resources"]}
    for plural, obj in _admission_objects():
        if plural in served:  # an older hub relies on the add-on's own marking, which comes a moment later
            await apply(hub, plural, obj)


async def _await_served(hub: Client, plural: str, deadline: float) -> None:
    async for _ in wait.AsyncAttempts(deadline - time.monotonic(), 0.1, hub.sleep):
        try:
            await hub.resource(API_VERSION, plural).list(limit=1)
            return
        except ApiError as error:
            if not error.not_found:
                raise
    raise CliError(f"the hub does not serve {plural} yet; see 'mk8s describe crd {plural}.{GROUP}'")


def local_home(config: Config) -> Home | None:
    """Return the running local cluster that a client configuration is for, recognized by its CA, or None."""
    home = home_of(config)
    running = home is not None and control.supervisor_alive(home) and Spec.load(home).role.runs_control_plane
    return home if running else None


def start_addon(home: Home) -> bool:
    """Have a local cluster run the add-on, now and after every ``up``. Return whether it did not before."""
    marker = home.path / federation.MARKER
    try:
        with home.locked(lambda: None):
            is_new = not marker.exists()  # only under the lock: the host agent tries the same, and may fail
            try:
                marker.touch()
                statefile.sync_all([marker])
                spec = Spec.load(home)
                credentials.write(spec, home, full_plan(spec, home))
            except BaseException:
                if is_new:  # the add-on has no credentials, so it could never start
                    marker.unlink(missing_ok=True)
                raise
            control.ask_once(home, {"do": "reload"})
    except (ClusterError, OSError) as error:
        raise CliError(f"cannot start the federation add-on in cluster {home.name}: {disk.explain(error)}") from None
    return is_new

"""Finds what keeps a cluster from writing although its processes run, and the step that ends it.

The API server reports the store's alarms and the objects that it cannot decrypt. Admission and authorization are tried:
the requests that the components depend on are sent in their names, the writes as dry runs. This needs only the
administrator's kubeconfig, so it is the same on every provider and on every control plane.
"""

import asyncio
from collections.abc import Iterator
from typing import Any, NamedTuple, override

from minik8s.cluster.operations.store import storespace
from minik8s.cluster.providers.interface import Diagnosis, Handle
from minik8s.kubeclient import ApiError, Client, Config, TransportError
from minik8s.kubeclient.config.kubeconfigfile import ConfigError

#: The values of ``Lockout.source``.
STORE = "store"
ENCRYPTION = "encryption"
ADMISSION = "admission"
AUTHORIZATION = "authorization"

_READ_TIMEOUT = 5.0
#: A webhook may take 30 s to fail.
_WRITE_TIMEOUT = 35.0
_PROBED_NODES = 5
_ADMISSION_API = "admissionregistration.k8s.io/v1"
_CONTROLLER_ROLES = "system:controller:"
#: Component -> its user, and a list without which it does nothing.
_LISTS = {
    "scheduler": ("system:kube-scheduler", "/api/v1/pods"),
    "controllers": ("system:kube-controller-manager", "/api/v1/pods"),
    "proxy": ("system:kube-proxy", "/api/v1/services"),
}


class Lockout(NamedTuple):
    """One reason why the cluster cannot work. Unless it ``is_definite``, it may end by itself."""

    source: str
    cause: str
    remedy: str
    is_definite: bool = True

    @override
    def __str__(self) -> str:
        return f"{self.cause}\n  {self.remedy}"


class _Caller(NamedTuple):
    """A component, with its identity and the namespace and name of its Lease."""

    component: str
    user: str
    groups: tuple[str, ...]
    namespace: str
    lease: str


def problems(provider: Diagnosis) -> list[str]:
    """Describe why a cluster, running or not, cannot write: a full disk, and its lockouts."""
    found = asyncio.run(find(provider)) if provider.is_running() else []
    return [*filter(None, [provider.advice.disk_problem()]), *map(str, found)]


async def find(provider: Diagnosis) -> list[Lockout]:
    """Return a running cluster's lockouts. There are none to find if its API server does not answer this user."""
    try:
        config = Config.load(str(provider.kubeconfig))
        async with Client(config, user_agent="mk8s-probe", timeout=_READ_TIMEOUT, http2=True) as client:
            return await _find(client, provider)
    except ConfigError, TransportError, TimeoutError:
        return []  # the callers report an API server that they cannot reach


async def _find(client: Client, provider: Diagnosis) -> list[Lockout]:
    flag = f" --name {provider.home.name}"
    try:
        if lockouts := of_store(await _get(client, "/debug/etcd/members"), flag):
            return lockouts
    except ApiError as error:
        if not error.not_found:  # as on a joined worker, whose kubeconfig is its node's
            return []
        if await _is_store_full(provider):  # upstream's API server has no such path
            return [full_store(flag)]
    try:
        async with asyncio.timeout(_READ_TIMEOUT):
            await client.request("GET", "/readyz")
    except ApiError:
        return []  # it is starting, or has lost its store: any request would fail

    probes = [_try_list(client, component, provider) for component in _LISTS]
    probes += [_try_lease(client, caller, provider) for caller in _callers(provider)]
    probes.append(_missing_controller_role(client, provider))
    by_remedy: dict[str, Lockout] = {}
    for lockout in filter(None, await asyncio.gather(*probes)):
        by_remedy.setdefault(lockout.remedy, lockout)
    return list(by_remedy.values())


async def _get(client: Client, path: str) -> Any:
    async with asyncio.timeout(2 * _READ_TIMEOUT):
        return await client.json("GET", path)


def unknown_cause(provider: Handle, component: str) -> str:
    """Return what stands in the place of advice that the evidence does not imply."""
    return f"no more is known of the cause; see the log: mk8s logs component/{component}{provider.cluster_flag}"


def last_lines(provider: Diagnosis, component: str, count: int) -> list[str]:
    """Return up to ``count`` distinct lines from the end of a component's log, without the frames of tracebacks."""
    if component not in provider.logs.logged():
        return []
    text = b"".join(provider.logs.log(component, tail=10 * count)).decode(errors="replace")
    lines = [line for line in text.splitlines() if line and not line.startswith(("  ", "Traceback (most recent call"))]
    return list(dict.fromkeys(reversed(lines[-count:])))[::-1]


# -- the store --


def full_store(flag: str) -> Lockout:
    cause = "the store has reached its quota (alarm NOSPACE), and refuses every write but a deletion"
    return Lockout(STORE, cause, f"to free it: mk8s store compact{flag}")


def of_store(document: dict[str, Any], flag: str = "") -> list[Lockout]:
    """Return the lockouts in the API server's answer to ``/debug/etcd/members``. ``flag`` selects the cluster."""
    alarms = {alarm for member in document.get("members", ()) for alarm in member.get("alarms", ())}
    lockouts = [full_store(flag)] if "NOSPACE" in alarms else []
    if "CORRUPT" in alarms:
        cause = "the store's members have different data (alarm CORRUPT), so it refuses every request"
        lockouts.append(Lockout(STORE, cause, f"to keep one member's: mk8s store repair --from MEMBER{flag}"))
    if keys := document.get("undecryptable"):
        cause = f"the API server lacks the encryption key of {keys[0]}"
        remedy = (
            "put that key back into the file of its --encryption-provider-config, and restart it: "
            f"mk8s kill apiserver-0{flag}; if the key is lost: mk8s store delete {keys[0]}{flag}"
        )
        lockouts.append(Lockout(ENCRYPTION, cause, remedy))
    elif problem := document.get("editedKeys", {}).get("problem"):
        cause = f"the API server could not start with its edited encryption configuration: {problem}"
        lockouts.append(Lockout(ENCRYPTION, cause, "correct the file, with the previous key in it, before it restarts"))
    elif "editedKeys" in document:
        cause = "the API server has not read its edited encryption configuration, and writes with the previous key"
        remedy = f"run mk8s up{flag} if the cluster file names it; otherwise restart each: mk8s kill apiserver-0{flag}"
        lockouts.append(Lockout(ENCRYPTION, cause, remedy, is_definite=False))
    return lockouts


async def _is_store_full(provider: Diagnosis) -> bool:
    return provider.data.is_beside_data and await storespace.is_full(provider.home)


# -- the components' requests --


def _callers(provider: Handle) -> Iterator[_Caller]:
    for node in provider.spec.node_names[:_PROBED_NODES]:
        yield _Caller(f"kubelet-{node}", f"system:node:{node}", ("system:nodes",), "kube-node-lease", node)
    for component, lease in (("scheduler", "kube-scheduler"), ("controllers", "kube-controller-manager")):
        yield _Caller(component, f"system:{lease}", (), "kube-system", lease)


async def _try_list(admin: Client, component: str, provider: Handle) -> Lockout | None:
    user, path = _LISTS[component]
    try:
        await admin.impersonating(user, timeout=_WRITE_TIMEOUT).request("GET", path, params={"limit": 1})
    except ApiError as error:
        return _forbidden(component, error.message, provider) if error.code == 403 else None
    return None


async def _try_lease(admin: Client, caller: _Caller, provider: Handle) -> Lockout | None:
    try:
        await _renew_as_dry_run(admin.impersonating(caller.user, caller.groups, timeout=_WRITE_TIMEOUT), caller)
    except ApiError as error:
        is_race = error.conflict or error.already_exists or error.not_found
        if is_race:
            return None
        cause = f"{caller.component} cannot renew its Lease: {error.message}"
        if lockout := await _by_admission(admin, cause, error, provider.cluster_flag):
            return lockout
        is_forbidden = error.code == 403
        if is_forbidden and not await _is_authorized(admin, caller):
            return _forbidden(caller.component, error.message, provider)
        remedy = unknown_cause(provider, "apiserver-0")
        return Lockout(ADMISSION if is_forbidden else STORE, cause, remedy, is_definite=is_forbidden)
    return None


async def _is_authorized(admin: Client, caller: _Caller) -> bool:
    """Return whether a component's roles let it renew its Lease. Admission, such as a quota, answers 403 too."""
    reviews = admin.resource("authorization.k8s.io/v1", "subjectaccessreviews")
    lease = {"group": "coordination.k8s.io", "resource": "leases", "namespace": caller.namespace, "name": caller.lease}
    for verb in ("get", "update", "create"):
        spec = {"user": caller.user, "groups": list(caller.groups), "resourceAttributes": {**lease, "verb": verb}}
        try:
            review = await reviews.create({"spec": spec})
        except ApiError:  # nothing shows that a role is at fault
            return True
        if not review["status"]["allowed"]:
            return False
    return True


async def _renew_as_dry_run(client: Client, caller: _Caller) -> None:
    leases = client.resource("coordination.k8s.io/v1", "leases")
    dry_run = {"dryRun": "All"}
    try:
        lease = await leases.get(caller.lease, caller.namespace)
    except ApiError as error:
        if not error.not_found:
            raise
        lease = {"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": {"name": caller.lease}}
        await client.request("POST", leases.path(caller.namespace), params=dry_run, body=lease)
    else:
        await client.request("PUT", leases.path(caller.namespace, caller.lease), params=dry_run, body=lease)


async def _missing_controller_role(client: Client, provider: Handle) -> Lockout | None:
    """Return the lockout of a controller that has its default ClusterRole or its binding, but not both."""

    async def names(plural: str) -> set[str]:
        api = client.resource("rbac.authorization.k8s.io/v1", plural)
        listed = await api.list(label_selector="kubernetes.io/bootstrapping=rbac-defaults")
        return {name for name in map(_name, listed["items"]) if name.startswith(_CONTROLLER_ROLES)}

    try:
        roles = await names("clusterroles")
        bindings = await names("clusterrolebindings")
    except ApiError:  # the other probes report a server that cannot read
        return None
    if roles == bindings:
        return None
    name = min(roles ^ bindings)
    kind = "ClusterRoleBinding" if name in roles else "ClusterRole"
    return _forbidden(name.removeprefix(_CONTROLLER_ROLES), f"the {kind} {name} is missing", provider)


def _forbidden(component: str, reason: str, provider: Handle) -> Lockout:
    remedy = (
        "an API server restores the default roles and bindings when it starts: "
        f"mk8s kill apiserver-0 --name {provider.home.name}"
    )
    return Lockout(AUTHORIZATION, f"{component} has lost its rights: {reason}", remedy)


async def _by_admission(client: Client, cause: str, error: ApiError, flag: str) -> Lockout | None:
    """Return the lockout by the webhook or policy binding that a refusal names; None if it names none.

    A Status has no field for it, but every such refusal quotes the name. Admission never stops their deletion.
    """
    for kind in ("validatingwebhookconfiguration", "mutatingwebhookconfiguration"):
        for configuration in await _listed(client, kind):
            for webhook in configuration.get("webhooks") or ():
                if f'"{webhook["name"]}"' in error.message:
                    remedy = f"repair that webhook, or remove it: mk8s delete {kind} {_name(configuration)}{flag}"
                    may_be_starting = error.code >= 500 and await _has_pods(client, webhook["clientConfig"])
                    return Lockout(ADMISSION, cause, remedy, is_definite=not may_be_starting)
    for kind in ("validatingadmissionpolicybinding", "mutatingadmissionpolicybinding"):
        for binding in await _listed(client, kind):
            names = (_name(binding), binding["spec"]["policyName"])
            if all(f"'{name}'" in error.message for name in names):
                remedy = f"correct that policy, or unbind it: mk8s delete {kind} {names[0]}{flag}"
                return Lockout(ADMISSION, cause, remedy)
    return None


def _name(obj: dict[str, Any]) -> str:
    return str(obj["metadata"]["name"])


async def _listed(client: Client, kind: str) -> list[dict[str, Any]]:
    try:
        return list((await client.resource(_ADMISSION_API, f"{kind}s").list())["items"])
    except ApiError:  # an older server lacks the kind
        return []


async def _has_pods(client: Client, client_config: dict[str, Any]) -> bool:
    """Return whether a webhook is served by pods of this cluster, which need time after a start."""
    if not (reference := client_config.get("service")):
        return False
    namespace = reference["namespace"]
    try:
        service = await client.resource("v1", "services").get(reference["name"], namespace)
        selector = ",".join(f"{key}={value}" for key, value in (service["spec"].get("selector") or {}).items())
        return bool(
            selector and (await client.resource("v1", "pods").list(namespace, label_selector=selector))["items"]
        )
    except ApiError:
        return False

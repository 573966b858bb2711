"""The facts about a federated object in the hub, and about its copies if the user may read the members' credentials."""

from collections.abc import Iterator
from functools import cached_property
from typing import override

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.diagnosis import wording
from minik8s.diagnosis.facts import network, workloads
from minik8s.diagnosis.facts.graph import Edge, Vertex, vertex_of
from minik8s.diagnosis.facts.store import Facts
from minik8s.diagnosis.model import Ref
from minik8s.diagnosis.reader import Reader
from minik8s.kubeclient import federation
from minik8s.kubeclient.config.kubeconfigfile import ConfigError
from minik8s.kubeclient.rest import Client

_MEMBER_TIMEOUT = 10.0
_COUNTED = ("Deployment", "StatefulSet", "DaemonSet", "Job")


def _is_handed_over(obj: Object) -> bool:
    is_labelled = meta.labels(obj).get(federation.MANAGED_BY_LABEL) == federation.MANAGED_BY
    is_job = (obj["apiVersion"], obj["kind"]) == ("batch/v1", "Job")
    return is_labelled or (is_job and obj["spec"].get("managedBy") == federation.JOB_MANAGER)


def _bindings(facts: Facts, namespace: str) -> list[Object] | None:
    if (federation.API_VERSION, "ResourceBinding") not in facts.kinds():
        return []
    return facts.items("ResourceBinding", namespace, version=federation.API_VERSION)


class Federated(Vertex):
    """A template whose copies run in the members."""

    checked = "the ResourceBindings of federated objects, and their copies in each member"

    @classmethod
    @override
    def takes(cls, facts: Facts, obj: Object) -> bool:
        if facts.cluster or not meta.namespace(obj) or obj["kind"] in ("Pod", "ReplicaSet") or meta.is_deleting(obj):
            return False
        if not (binding := cls.at(facts, obj).binding):
            return _is_handed_over(obj)
        runs_in_hub = (meta.get_condition(binding, "Scheduled") or {}).get("reason") == "RunsInHub"
        return not runs_in_hub and not (obj["kind"] == "Service" and network.Backends.at(facts, obj).pods)

    @property
    def is_readable(self) -> bool:
        """Whether the ResourceBindings of its namespace could be read."""
        return _bindings(self.facts, self.namespace) is not None

    @property
    def is_behind(self) -> bool:
        """Whether it is a workload whose status lacks some pods."""
        return self.ref.kind in _COUNTED and not workloads.is_settled(self.obj)

    @cached_property
    def binding(self) -> Object | None:
        """Its ResourceBinding."""
        bindings = _bindings(self.facts, self.namespace) or ()
        return next((each for each in bindings if each["spec"]["resource"].get("uid") == meta.uid(self.obj)), None)

    @property
    def reports(self) -> dict[str, Object]:
        """The binding's status for each member."""
        reports = ((self.binding or {}).get("status") or {}).get("aggregatedStatus") or ()
        return {report["clusterName"]: report for report in reports}

    def copy_in(self, name: str) -> Vertex | None:
        """Return its copy in a member, or None if that is not applied or not readable."""
        member = self.facts.read(("member", name), lambda reader: self._open(reader, name), None)
        copy = member.get(self.ref) if member and self.reports[name].get("applied") else None
        if not (member and copy):
            self.facts.skip(f"the copy in cluster {name}: it is not applied or not readable")
            return None
        return vertex_of(member, copy)

    async def _open(self, reader: Reader, name: str) -> Facts | None:
        """Connect to a member with the hub's credentials, and return its facts; None if that is impossible."""
        cluster = await reader.get(Ref("Cluster", name, api_version=federation.API_VERSION))
        if not cluster or not meta.condition_is_true(cluster, "Ready"):
            return None
        if not (secret := await reader.get(Ref("Secret", cluster["spec"]["secretRef"]["name"], federation.NAMESPACE))):
            return None
        try:
            client = Client(federation.member_config(cluster, secret), user_agent="mk8s", timeout=_MEMBER_TIMEOUT)
        except (ConfigError, OSError) as error:
            reader.record_failure(f"cluster {name}", str(error))
            return None
        await self.facts.resources.enter_async_context(client)
        member = Facts(type(reader)(client, reader.scope), self.facts.now)
        member.cluster = name
        member.subject = self.facts.subject
        self.facts.members.append(member)
        return member

    @override
    def edges(self) -> Iterator[Edge]:
        yield from self.to_components("federation")
        if not self.is_readable:
            self.facts.skip("its copies in the members: its ResourceBinding is unreadable")
        yield from (Edge(copy) for name in self.reports if (copy := self.copy_in(name)))

    @override
    def summary(self) -> str:
        state = workloads.summary(self.obj) if self.ref.kind in _COUNTED else "exists"
        if not self.binding:
            return f"{state}, by the members' reports"
        return f"{state} in {wording.some(self.reports) or 'no member'}"

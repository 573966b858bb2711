"""Stand-ins for what admission plugins depend on."""

from types import SimpleNamespace

from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.resources import by_kind
from minik8s.apiserver.admission.chain import Attributes
from minik8s.apiserver.admission.serviceaccounts import ServiceAccounts
from minik8s.apiserver.authentication.user import User
from minik8s.apiserver.authorization.action import Action


class FakeAuthorizer:
    def __init__(self, *held: tuple[str, str]) -> None:
        self.held = held

    async def permits(self, user: User, action: Action) -> bool:
        return (action.verb, action.name) in self.held


ACCOUNT = {
    "metadata": {"name": "strict", "annotations": {"kubernetes.io/enforce-mountable-secrets": "true"}},
    "secrets": [{"name": "mine"}],
    "imagePullSecrets": [{"name": "registry"}],
}


def admission(spec: Object, annotations: Object | None = None) -> tuple[ServiceAccounts, Attributes]:
    cache = SimpleNamespace(get=lambda key: ACCOUNT if key == "default/strict" else None)
    endpoint = SimpleNamespace(cache=cache, decode_entry=lambda entry: entry)
    resource = by_kind("v1", "Pod")
    assert resource is not None
    pod = {"metadata": {"name": "p", "annotations": annotations or {}}, "spec": spec}
    attributes = Attributes("CREATE", resource, pod, None, User("u"), namespace="default", name="p")
    return ServiceAccounts(SimpleNamespace(endpoint=lambda group, plural: endpoint)), attributes

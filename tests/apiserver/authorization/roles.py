"""Sample roles, bindings and requests."""

from minik8s.apimachinery.meta import Object
from minik8s.apiserver.authentication.user import User
from minik8s.apiserver.authorization.action import Action

GROUP = "rbac.authorization.k8s.io"


def role(name: str, *rules: Object, namespace: str = "") -> Object:
    return {"metadata": {"name": name, "namespace": namespace}, "rules": list(rules)}


def binding(name: str, to: str, *subjects: Object, namespace: str = "") -> Object:
    kind, _, target = to.partition("/")
    reference = {"apiGroup": GROUP, "kind": kind, "name": target}
    return {"metadata": {"name": name, "namespace": namespace}, "roleRef": reference, "subjects": list(subjects)}


READ_PODS = {"verbs": ["get", "list"], "apiGroups": [""], "resources": ["pods"]}
JANE = User("jane", ("dev", "system:authenticated"))


def get(namespace: str = "", verb: str = "get", name: str = "") -> Action:
    return Action(verb, resource="pods", namespace=namespace, name=name)

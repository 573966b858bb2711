"""How the PodSecurity plugin looks up a namespace's level."""

from types import SimpleNamespace
from typing import Any

import pytest

from minik8s.apimachinery.errors import StatusError
from minik8s.apimachinery.resources import lookup
from minik8s.apiserver.admission.chain import Attributes
from minik8s.apiserver.admission.podsecurity import PodSecurity
from minik8s.apiserver.authentication.user import User


async def test_pod_security_is_enforced_in_a_namespace_not_yet_cached() -> None:
    """The namespace was just created through another API server; without its labels everything would be allowed."""
    labelled = {"metadata": {"name": "new", "labels": {"pod-security.kubernetes.io/enforce": "baseline"}}}

    async def read_from_store(key: str) -> tuple[Any, int] | None:
        return (labelled, 7) if key == "new" else None

    unseen = SimpleNamespace(body=lambda key: None, get=lambda key: None)
    plugin = PodSecurity(SimpleNamespace(read_from_store=read_from_store), unseen, lambda namespace: [])  # type: ignore[arg-type]
    pods = lookup("", "v1", "pods")
    assert pods is not None
    pod = {"metadata": {"name": "p"}, "spec": {"hostPID": True, "containers": []}}
    with pytest.raises(StatusError, match="host namespaces"):
        await plugin.validate(Attributes("CREATE", pods, pod, None, User("u"), namespace="new", name="p"))

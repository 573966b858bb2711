"""The DenyServiceExternalIPs plugin."""

from typing import Any

from minik8s.apimachinery.errors import StatusError
from minik8s.apimachinery.resources import lookup
from minik8s.apiserver.admission.chain import Attributes
from minik8s.apiserver.admission.externalips import DenyServiceExternalIPs
from minik8s.apiserver.authentication.user import User


def service(*addresses: str) -> dict[str, Any]:
    return {"metadata": {"name": "web"}, "spec": {"externalIPs": list(addresses)}}


async def refused(new: dict[str, Any], old: dict[str, Any] | None = None) -> bool:
    services = lookup("", "v1", "services")
    assert services is not None
    operation = "UPDATE" if old else "CREATE"
    try:
        await DenyServiceExternalIPs().validate(Attributes(operation, services, new, old, User("u"), name="web"))
    except StatusError as error:
        text = 'services "web" is forbidden: Use of external IPs is denied by admission control'
        return (error.code, error.message) == (403, text)
    return False


async def test_external_ips_may_be_kept_or_removed_but_not_added() -> None:
    assert not await refused(service())
    assert await refused(service("8.8.8.8"))
    had = service("8.8.8.8", "1.1.1.1")
    assert not await refused(service("1.1.1.1"), had)
    assert await refused(service("1.1.1.1", "9.9.9.9"), had)

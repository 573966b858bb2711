"""ClusterIP ranges. Each address in use has one ``IPAddress`` object, as upstream since v1.33."""

import ipaddress
from collections.abc import Callable

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.util.world import current_world

_RANDOM_ATTEMPTS = 64


class NotInRange(Exception):
    """Raised when an address is outside the Service CIDR."""


def canonical(address: str) -> str:
    """Return the canonical spelling of an IP address, which names its IPAddress object."""
    return str(ipaddress.ip_address(address))


def ranges(cidrs: str) -> dict[str, AddressRange]:
    """Parse ``--service-cluster-ip-range`` into one range per IP family, the primary first. Raise ValueError."""
    parsed = [AddressRange(cidr.strip()) for cidr in cidrs.split(",")]
    if len(parsed) > 2:
        raise ValueError("--service-cluster-ip-range must not contain more than two entries")
    if len(parsed) > len({address_range.family for address_range in parsed}):
        raise ValueError(
            "--service-cluster-ip-range[0] and --service-cluster-ip-range[1] must be of different IP family"
        )
    return {address_range.family: address_range for address_range in parsed}


class AddressRange:
    """One Service CIDR. Random allocation prefers the upper part, leaving the lower part to users' choices."""

    def __init__(self, cidr: str) -> None:
        self.network = ipaddress.ip_network(cidr)
        self._first = 1
        self._last = self.network.num_addresses - (2 if self.network.version == 4 else 1)  # IPv6 has no broadcast
        if self._last < self._first:
            raise ValueError(f"--service-cluster-ip-range: {cidr} is too small")
        # Upstream's formula for the size of the band reserved for static allocation.
        offset = min(max(16, self.network.num_addresses // 16), 256)
        self._first_dynamic = self._first + offset if offset < self._last else self._first

    @property
    def family(self) -> str:
        return f"IPv{self.network.version}"

    def check(self, address: str) -> None:
        """Raise ``NotInRange`` unless the address can be allocated from this range."""
        ip = ipaddress.ip_address(address)
        inside = ip in self.network and self._first <= int(ip) - int(self.network[0]) <= self._last
        if not inside:
            raise NotInRange(
                f"the provided IP ({address}) is not in the valid range. The range of valid IPs is {self.network}"
            )

    def choose(self, taken: Callable[[str], bool]) -> str | None:
        """Pick a free address at random, or return None if the range is full. ``taken`` tells whether an address is in
        use; its answer may be slightly stale.
        """
        for _ in range(_RANDOM_ATTEMPTS):
            address = str(self.network[current_world().random.randint(self._first_dynamic, self._last)])
            if not taken(address):
                return address
        for number in (*range(self._first_dynamic, self._last + 1), *range(self._first, self._first_dynamic)):
            address = str(self.network[number])
            if not taken(address):
                return address
        return None

    def record(self, address: str, namespace: str, name: str) -> Object:
        """Build the IPAddress object that assigns an address to a Service."""
        labels = {
            "ipaddress.kubernetes.io/ip-family": self.family,
            "ipaddress.kubernetes.io/managed-by": "ipallocator.k8s.io",
        }
        metadata = {
            "name": address,
            "uid": meta.new_uid(),
            "creationTimestamp": meta.now_rfc3339(),
            "labels": labels,
        }
        parent = {"group": "", "resource": "services", "namespace": namespace, "name": name}
        return {
            "kind": "IPAddress",
            "apiVersion": "networking.k8s.io/v1",
            "metadata": metadata,
            "spec": {"parentRef": parent},
        }

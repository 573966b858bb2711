"""Takes a request's origin from the ``X-Forwarded-`` headers of a trusted proxy in front of this one. No I/O."""

from collections.abc import Iterable
from ipaddress import ip_address, ip_network

from minik8s.addons.ingress import heads

_DEFAULT_PORTS = {b"http": 80, b"https": 443}
#: Traefik reports a WebSocket by these schemes.
_WEBSOCKET_SCHEMES = {b"ws": b"http", b"wss": b"https"}


class TrustedProxies:
    """The addresses and CIDRs of front proxies. Raises ValueError for an invalid one."""

    def __init__(self, networks: Iterable[str]) -> None:
        self._networks = [ip_network(network, strict=False) for network in networks]

    def __contains__(self, address: str) -> bool:
        return bool(address) and any(ip_address(address) in network for network in self._networks)

    def apply(self, head: heads.Head, host: bytes, scheme: str, port: int) -> list[bytes]:
        """Correct the ``client`` and ``forwarded_https`` of a trusted proxy's request, and return the forwarding
        headers for the backend. The other arguments describe the connection, and stand in for what is not reported.
        """
        reported: dict[bytes, list[bytes]] = {}
        others = []
        for name, value in head.withheld:
            lowered = name.lower()
            if lowered.startswith(b"x-forwarded-") and b"_" not in name:
                reported.setdefault(lowered.removeprefix(b"x-forwarded-"), []).extend(value.split(b","))
                if heads.KINDS[name] is heads.Kind.CLAIM:
                    others.append(b"%b: %b" % (name, value))

        def first(name: bytes) -> bytes:
            return reported.get(name, [b""])[0].strip()

        head.client = self._client(head.client, reported.get(b"for", []))
        protocol = first(b"proto").lower()
        protocol = _WEBSOCKET_SCHEMES.get(protocol, protocol)
        if protocol in _DEFAULT_PORTS:
            scheme = protocol.decode()
            port = _DEFAULT_PORTS[protocol]
        if first(b"port").isdigit() and len(first(b"port")) <= len("65535"):
            port = int(first(b"port"))
        head.forwarded_https = protocol == b"https"
        return [b"X-Forwarded-Host: " + (first(b"host") or host), *heads.forwarded(head.client, scheme, port), *others]

    def _client(self, peer: str, hops: list[bytes]) -> str:
        """Return the last hop that is no trusted proxy. Whatever stands before it, that hop may have made up."""
        client = peer
        for hop in reversed(hops):
            text = hop.strip().decode("latin-1")
            has_port = text.count(":") == 1 or "]:" in text
            try:
                address = ip_address((text.rpartition(":")[0] if has_port else text).strip("[]").partition("%")[0])
            except ValueError:
                break
            client = str(getattr(address, "ipv4_mapped", None) or address)
            if client not in self:
                break
        return client

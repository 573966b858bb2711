"""Finds the addresses that a container is configured to call, and resolves names as its resolver would."""

import re
from collections.abc import Iterator, Mapping, Sequence
from ipaddress import ip_address
from typing import NamedTuple, override

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.diagnosis import wording
from minik8s.diagnosis.facts import podspec
from minik8s.diagnosis.model import Ref

PORTS = {"http": 80, "https": 443, "ws": 80, "wss": 443, "postgres": 5432, "postgresql": 5432, "mysql": 3306}
PORTS |= {"redis": 6379, "amqp": 5672, "mongodb": 27017, "nats": 4222}
_HOST = r"(?P<host>[a-zA-Z0-9][a-zA-Z0-9.-]{0,252})"
_END = r"(?![\w$({@:.-])"
_URL = re.compile(rf"\b(?P<scheme>[a-z]{{2,12}})://(?:[^\s/@]{{1,200}}@)?{_HOST}(?::(?P<port>\d{{1,5}}))?{_END}")
_VALUE = re.compile(rf"{_HOST}(?::(?P<port>\d{{1,5}}))?")
#: Commands that take a host without a scheme.
_COMMANDS = tuple(
    re.compile(each)
    for each in (
        rf"\b(?:nc|ncat|telnet)(?: +-\w+(?: +\d+)?){{0,5}} +{_HOST} +(?P<port>\d{{1,5}})\b",
        rf"\b(?:nslookup|getent a?hosts|dig|gethostbyname\()[ '\"]+{_HOST}{_END}",
        rf"\b(?:curl|wget)(?: +-[\w=-]+(?: +(?:\d+|-|/\S*))?){{0,6}} +['\"]?{_HOST}(?::(?P<port>\d{{1,5}}))?{_END}",
        rf"\bconnect(?:ion)?\(\( ?['\"]{_HOST}['\"], ?(?P<port>\d{{1,5}})\)",
        rf"/dev/tcp/{_HOST}/(?P<port>\d{{1,5}})",
    )
)
_HOST_VARIABLE = re.compile(r"(.*?)(HOST|HOSTNAME|ADDR|ADDRESS|SERVER|SERVICE|ENDPOINT|UPSTREAM|BACKEND|URL)")
_OWN_VARIABLE = re.compile(r"LISTEN|BIND|ADVERTISE|PUBLIC|EXTERNAL|^HOST(NAME)?$|^SERVICE$")
_SWITCH = re.compile(r"(?i)true|false|yes|no|on|off|(en|dis)abled?|none|null|auto")
_VARIABLE = re.compile(r"\$[({]?([A-Za-z_]\w*)[)}]?")
_MOST_ADDRESSES = 12
#: A database client's host, and a host with its port in a flag or in a line of a configuration file.
_CLIENT = re.compile(
    rf"\b(?:redis-cli|psql|pg_isready|mysql\w*)\b[^;|&\n]*? -h ?"
    rf"['\"]?{_HOST}{_END}['\"]?(?: -[pP] ?(?P<port>\d{{1,5}}))?"
)
_SETTING = re.compile(
    r"(?i:host|server|addr|address|upstream|backend|endpoint)['\"]?[ =:]+['\"]?"
    rf"{_HOST}:(?P<port>\d{{1,5}})\b(?!\.\d)"  # in TCP:127.0.0.1:9000, 127 is no port
)
_HOST_SETTING = re.compile(
    rf"(?im)^\W*\w*host['\"]? ?[=:] *['\"]?{_HOST}['\",]*$(?:\n\W*\w*port\W+(?P<port>\d{{1,5}}))?"
)
_TEXT_LENGTH = 20_000


class Address(NamedTuple):
    """A host that a container calls, and where that is written. ``port`` is 0 if it is unknown."""

    host: str
    port: int
    source: str = ""
    #: Whether the container's command itself connects to it.
    is_run: bool = False
    #: The variable that holds it, if any.
    variable: str = ""

    @override
    def __str__(self) -> str:
        return f"{self.host}:{self.port}" if self.port else self.host


class ServiceName(NamedTuple):
    """What a name in the cluster's zone asks for. ``hostname`` is that of one pod of the Service, or empty."""

    name: str
    namespace: str
    hostname: str = ""

    @property
    def ref(self) -> Ref:
        """The Service's reference."""
        return Ref("Service", self.name, self.namespace)


def is_ip(host: str) -> bool:
    """Return whether a host is an address, not a name."""
    try:
        ip_address(host)
    except ValueError:
        return False
    return True


def is_local(host: str) -> bool:
    """Return whether a host is the caller itself."""
    if is_ip(host):
        return ip_address(host).is_loopback or ip_address(host).is_unspecified
    return host == "localhost" or host.endswith(".localhost")


def is_qualified(host: str) -> bool:
    """Return whether a name can only be one of the cluster's zone."""
    return "svc" in host.split(".")[1:4] or host.rstrip(".").endswith(".cluster.local")


def candidates(host: str, namespace: str) -> list[ServiceName]:
    """Return what a name may mean to a pod of a namespace, in the order of its search path."""
    labels = host.lower().rstrip(".").split(".")
    names: list[ServiceName] = []
    if "" in labels:
        return names
    if "svc" in labels[2:4]:
        labels = labels[: labels.index("svc", 2)]
    elif host.endswith("."):
        return []
    elif len(labels) <= 2:
        names.append(ServiceName(labels[-1], namespace, *labels[:-1]))
    if 2 <= len(labels) <= 3:
        names.append(ServiceName(labels[-2], labels[-1], *labels[:-2]))
    return names


def command(spec: Object) -> list[str]:
    """Return a container's command with its arguments."""
    return [*(spec.get("command") or ()), *(spec.get("args") or ())]


def _address(match: re.Match[str], source: str) -> Address:
    parts = match.groupdict()
    port = int(parts.get("port") or PORTS.get(parts.get("scheme") or "", 0))
    return Address(match["host"].lower(), port, source)


def has_cluster_dns(pod: Object, server: str) -> bool:
    """Return whether a pod asks the cluster's DNS ``server``."""
    spec = pod["spec"]
    policy = spec.get("dnsPolicy") or "ClusterFirst"
    if policy == "None":
        return not server or server in ((spec.get("dnsConfig") or {}).get("nameservers") or ())
    return policy == "ClusterFirstWithHostNet" or (policy == "ClusterFirst" and not spec.get("hostNetwork"))


def meant(host: str, namespace: str, services: Sequence[Object]) -> Object | None:
    """Return the Service that a name which does not resolve was probably meant for."""
    wanted = candidates(host, namespace)[-1:] or [ServiceName(host.partition(".")[0], namespace)]
    name = wanted[0].name
    near = {meta.name(service): service for service in services if meta.namespace(service) == wanted[0].namespace}
    if name in near:
        return near[name]
    if (alike := wording.closest(name, near)) and sum(meta.name(service) == name for service in services) != 1:
        return near[alike]
    namesakes = [service for service in services if meta.name(service) == name]
    homes = {meta.namespace(each): each for each in namesakes}
    related = [home for home in homes if home.startswith(namespace) or namespace.startswith(home)]
    best = [namespace] if namespace in homes else related or [wording.closest(wanted[0].namespace, homes)]
    return homes.get(best[0]) or next(iter(namesakes), None)


def _expand(text: str, variables: Mapping[str, str]) -> str:
    return _VARIABLE.sub(lambda match: variables.get(match[1], match[0])[:300], text[:_TEXT_LENGTH])


def of_variables(variables: Mapping[str, str], container: str) -> Iterator[Address]:
    """Yield the addresses in the values of variables."""
    for name, raw in variables.items():
        value = _expand(raw, variables)
        source = f"variable {name} of container {container}"
        if _OWN_VARIABLE.search(name) or _SWITCH.fullmatch(value):
            continue
        yield from (_address(match, source)._replace(variable=name) for match in _URL.finditer(value))
        role = _HOST_VARIABLE.fullmatch(name.upper())
        is_other = re.search("IMAGE|TAG|VERSION|USER", name.upper()) or podspec.CREDENTIAL.search(name)
        if (match := _VALUE.fullmatch(value)) and (role or (match["port"] and not is_other)):
            address = _address(match, source)._replace(variable=name)
            port = variables.get(f"{role[1]}PORT", "") if role and role[1] else ""
            yield address._replace(port=address.port or (int(port) if re.fullmatch("[0-9]{1,5}", port) else 0))


def addresses(spec: Object, variables: Mapping[str, str], files: Mapping[str, str]) -> list[Address]:
    """Return the addresses in a container's variables, its command, and the ``files`` that it mounts, by origin."""
    named = list(of_variables(variables, spec["name"]))
    texts = {f"the command of container {spec['name']}": " ".join(command(spec)), **files}
    for source, text in texts.items():
        lines = _expand(re.sub(r"(?m)^\s*#.*", "", text), variables)
        is_command = source not in files
        for pattern in (*_COMMANDS, _CLIENT, _URL, _SETTING, _HOST_SETTING):
            has_client = pattern in (*_COMMANDS, _CLIENT) or re.search(r"\b(curl|wget|urlopen)\b", lines)
            is_run = is_command and bool(has_client)
            named += [_address(match, source)._replace(is_run=is_run) for match in pattern.finditer(lines)]
    merged: dict[tuple[str, int], Address] = {}
    for address in (each for each in named if not each.host.isdecimal()):
        namesakes = [each for each in named if each.host == address.host]
        is_run = any(each.is_run for each in namesakes)
        if address.port or not any(each.port for each in namesakes):
            merged.setdefault(address[:2], namesakes[0]._replace(port=address.port, is_run=is_run))
    return list(merged.values())[:_MOST_ADDRESSES]


def covers(pattern: str, host: str) -> bool:
    """Return whether a name, in which ``*`` stands for one label, is that of a host."""
    return pattern.lower() in (host.lower(), f"*.{host.lower().partition('.')[2]}")

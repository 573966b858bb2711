"""Sends connections through a model of the kernel's nat table, which holds the learner's rules. It needs no root."""

import shlex
from collections import Counter
from dataclasses import dataclass
from ipaddress import ip_address, ip_network
from random import Random

from minik8s.learn.story import Story, case
from minik8s.proxy.endpoint import Endpoint
from minik8s.proxy.iptables import chains
from minik8s.proxy.rules import Settings, port_rules
from minik8s.proxy.service import ServicePort

SERVICE_IP = "10.96.0.7"
CLIENT = "10.244.9.9"
#: Option -> the match module that it needs, and whether it has a value.
OPTIONS = {
    **dict.fromkeys(("-A", "-s", "-d", "-p", "-j", "--to-destination"), ("", True)),
    **dict.fromkeys(("--mode", "--probability", "--every", "--packet"), ("statistic", True)),
    **dict.fromkeys(("--name", "--seconds"), ("recent", True)),
    **dict.fromkeys(("--set", "--rcheck", "--update", "--reap", "--rsource"), ("recent", False)),
    "--comment": ("comment", True),
    "--dport": ("", True),
}
ALIASES = {
    "--append": "-A", "--source": "-s", "--destination": "-d", "--protocol": "-p", "--jump": "-j", "--match": "-m",
    "--to": "--to-destination",
}  # fmt: skip
MODULES = ("comment", "statistic", "recent", "tcp", "udp", "sctp")
MAX_DEPTH = 16

#: A rule's options and their values. A negated option is under ``!`` and its name.
type Rule = dict[str, str]


def parse(line: str) -> Rule:
    """Read a rule. Raises ValueError where iptables would refuse it, and for options that this model lacks."""
    if not isinstance(line, str) or "\n" in line.strip():
        raise ValueError("each rule is one string of one line")
    lexer = shlex.shlex(line, posix=True)
    lexer.whitespace_split = True
    lexer.quotes = '"'  # as iptables-restore
    lexer.commenters = ""
    words = iter(lexer)
    rule: Rule = {}
    modules = [""]
    for word in words:
        negation = "!" if word == "!" else ""
        word = next(words, "") if negation else word
        option = ALIASES.get(word, word)
        if option == "-m":
            modules.append(next(words, ""))
            if modules[-1] not in MODULES:
                raise ValueError(f"this check knows only the modules {', '.join(MODULES)}")
            continue
        if option not in OPTIONS or (negation and option not in ("-s", "-d")):
            raise ValueError(f"{negation + word!r} is not an option that this check knows")
        module, has_value = OPTIONS[option]
        if module not in modules:
            raise ValueError(f"{option} needs -m {module} before it")
        rule[negation + option] = next(words, "") if has_value else "yes"
        if not rule[negation + option]:
            raise ValueError(f"{option} needs a value")
    validate(rule, modules)
    return rule


def validate(rule: Rule, modules: list[str]) -> None:
    is_random = rule.get("--mode") == "random" and 0 <= float(rule.get("--probability", -1)) <= 1
    is_nth = rule.get("--mode") == "nth" and 0 <= int(rule.get("--packet", -1)) < int(rule.get("--every", 0))
    if "statistic" in modules and not is_random and not is_nth:
        raise ValueError("statistic needs --mode random --probability P (0 to 1), or --mode nth --every N --packet 0")
    if "recent" in modules and len(rule.keys() & {"--set", "--rcheck", "--update"}) != 1:
        raise ValueError("recent needs one of --set, --rcheck and --update")
    if ("--set" in rule and "--seconds" in rule) or ("--reap" in rule and "--seconds" not in rule):
        raise ValueError("--seconds goes with --rcheck or --update, and --reap with --seconds")
    if "comment" in modules and "--comment" not in rule:
        raise ValueError("-m comment needs --comment")
    if (rule.get("-j") == "DNAT") != ("--to-destination" in rule):
        raise ValueError("-j DNAT and --to-destination go together")
    if "--to-destination" in rule and list(rule).index("--to-destination") < list(rule).index("-j"):
        raise ValueError("--to-destination needs -j DNAT before it")
    has_port = "--dport" in rule or ":" in rule.get("--to-destination", "").rpartition("]")[2]
    protocols = {"tcp", "udp", "sctp"}.intersection(modules)
    if (has_port and "-p" not in rule) or protocols - {rule.get("-p", "").lower()}:
        raise ValueError("a rule that names a port or a protocol's module needs -p and that protocol")
    int(rule.get("--seconds", 0))
    for option in rule.keys() & {"-s", "-d", "!-s", "!-d"}:
        ip_network(rule[option], strict=False)


@dataclass
class Connection:
    source: str
    destination: str = ""
    masqueraded: bool = False


class Service:
    """A Service with some endpoints, and a nat table with its rules."""

    def __init__(self, story: Story, count: int, *, protocol: str = "tcp", affinity: int = 0) -> None:
        self.story = story
        self.now = 0
        self.endpoints = [
            Endpoint(f"10.244.1.{n}", 8080 + n % 2, False, True, True, False) for n in range(1, count + 1)
        ]
        self._port = ServicePort("default/web", "", protocol, SERVICE_IP, 80, affinity_seconds=affinity)
        self._random = Random(story.seed)
        self._recent: dict[tuple[str, str], int] = {}
        self._counts: Counter[int] = Counter()
        with_affinity = f", with a session affinity of {affinity} s," if affinity else ""
        addresses = ", ".join(endpoint.address for endpoint in self.endpoints)
        story.scene(f"the {protocol} Service {SERVICE_IP}:80{with_affinity} has the endpoints {addresses}")
        rules = port_rules(self._port, self.endpoints, Settings())
        self._chains: dict[str, list[Rule]] = {name: [] for name in (chains.SERVICES, *rules.nat_chains)}
        self._chains[chains.SERVICES] = [parse(line) for line in rules.nat_services]
        for lines in rules.nat_chains.values():
            for line in lines:
                story.say(f"    {line}")
                self._append(line)

    def _append(self, line: str) -> None:
        try:
            rule = parse(line)
            if rule.get("-A") not in self._chains:
                raise ValueError("a rule starts with -A and the name of a chain that exists")
            if rule.get("-j", "RETURN") not in (*self._chains, chains.MARK_MASQ, "DNAT", "RETURN"):
                raise ValueError(f"there is no chain {rule['-j']}")
        except ValueError as error:
            self.story.fail(f"The last rule cannot be loaded: {error}.")
        self._chains[rule["-A"]].append(rule)

    def connect(self, source: str = CLIENT) -> Connection:
        """Open a connection to the Service, and require that it reaches an endpoint."""
        connection = Connection(source)
        self._walk(chains.SERVICES, connection, 0)
        self.story.require(connection.destination, "A connection passed all rules, and no DNAT gave it a destination.")
        is_endpoint = any(connection.destination == endpoint.address for endpoint in self.endpoints)
        self.story.require(is_endpoint, f"A connection went to {connection.destination}, where no endpoint listens.")
        return connection

    def _walk(self, chain: str, connection: Connection, depth: int) -> None:
        self.story.require(depth < MAX_DEPTH, f"The chain {chain} leads back to itself, which the kernel refuses.")
        for rule in self._chains[chain]:
            if not all(self._matches(rule, option, connection) for option in sorted(rule, key=is_stateful)):
                continue
            target = rule.get("-j")
            if target == "DNAT":
                connection.destination = rule["--to-destination"]
            elif target == chains.MARK_MASQ:
                connection.masqueraded = True
            elif target in self._chains:
                self._walk(target, connection, depth + 1)
            if connection.destination or target == "RETURN":
                return

    def _matches(self, rule: Rule, option: str, connection: Connection) -> bool:
        value = rule[option]
        remembered = (rule.get("--name", "DEFAULT"), connection.source)
        match option:
            case "-s" | "!-s" | "-d" | "!-d":
                address = connection.source if option.endswith("s") else SERVICE_IP
                is_inside = address == value or ("/" in value and ip_address(address) in ip_network(value, False))
                return is_inside != option.startswith("!")
            case "-p":
                return value.lower() == self._port.protocol
            case "--dport":
                return value == str(self._port.port)
            case "--probability":
                return self._random.random() < float(value)
            case "--every":
                self._counts[id(rule)] += 1
                return (self._counts[id(rule)] - 1) % int(value) == int(rule["--packet"])
            case "--rcheck" | "--update":
                seconds = int(rule.get("--seconds", 0))
                if remembered not in self._recent or (seconds and self.now - self._recent[remembered] > seconds):
                    return False
        if option in ("--set", "--update"):
            self._recent[remembered] = self.now
        return True


def is_stateful(option: str) -> bool:
    """The kernel compares addresses and the protocol before it runs any module."""
    return option.startswith("--")


def require_even(story: Story, service: Service, connections: list[Connection]) -> None:
    counts = Counter(connection.destination for connection in connections)
    shares = [counts[endpoint.address] / len(connections) for endpoint in service.endpoints]
    story.say(f"{len(connections)} connections divide into {', '.join(f'{share:.0%}' for share in shares)}")
    story.require(all(abs(share - 1 / len(shares)) < 0.04 for share in shares), "The endpoints' shares are not equal.")


@case("A connection to the Service reaches its endpoint.")
def one_endpoint(story: Story) -> None:
    for protocol in ("tcp", "udp"):
        Service(story, 1, protocol=protocol).connect()


@case("Every endpoint gets an equal share of the connections.")
def balancing(story: Story) -> None:
    for count in (2, 3, 4, 7):
        service = Service(story, count)
        require_even(story, service, [service.connect() for _ in range(4000)])


@case("A pod can reach itself, and other pods see who calls them.")
def hairpin(story: Story) -> None:
    service = Service(story, 2)
    own = service.endpoints[0]
    for source in [own.ip] * 40 + [CLIENT] * 40:
        connection = service.connect(source)
        sent = f"A connection from {source} went to {connection.destination}"
        if source == own.ip and connection.destination == own.address:
            story.require(connection.masqueraded, f"{sent}. The pod gets a packet from its own address, and drops it.")
        else:
            story.require(not connection.masqueraded, f"{sent}, masqueraded. The pod cannot see who calls it.")


@case("With session affinity a client keeps its endpoint, until it has been idle for too long.")
def affinity(story: Story) -> None:
    service = Service(story, 3, affinity=600)
    clients = [f"10.245.{n // 250}.{n % 250 + 1}" for n in range(3000)]
    first = [service.connect(client) for client in clients]
    require_even(story, service, first)

    def moved_after(seconds: int) -> int:
        service.now += seconds
        order = Random(seconds).sample(first[:100], 100)
        moved = sum(service.connect(earlier.source).destination != earlier.destination for earlier in order)
        story.say(f"{seconds} s later 100 of the clients connect again, and {moved} get another endpoint")
        return moved

    for _ in range(2):
        story.require(not moved_after(500), "Those clients have lost their sessions.")
    story.require(moved_after(700), "The affinity never expires, so a new endpoint would get none of these clients.")

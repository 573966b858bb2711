"""Parse etcd 3.5's flags from the command line, the environment (``ETCD_NAME`` for ``--name``) or ``--config-file``.

Each flag is either implemented (``parser``), accepted and logged as having no effect (``NO_EFFECT``), or restricted
to the values that match this store's behaviour (``ONLY``), so that nobody relies on a protection that is missing.
"""

import argparse
import os
import re
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

from minik8s.util.formats import reader
from minik8s.util.formats.duration import SECOND, parse_nanoseconds
from minik8s.util.strconv import parse_bool

_OFF = ("", "false", "0")

# Tuning flags for mechanisms that this store does not have.
NO_EFFECT = {
    "max-snapshots",
    "max-wals",
    "backend-batch-interval",
    "backend-batch-limit",
    "backend-bbolt-freelist-type",
    "initial-election-tick-advance",
    "socket-reuse-port",
    "socket-reuse-address",
    "self-signed-cert-validity",
    "v2-deprecation",
    "grpc-keepalive-min-time",
    "grpc-keepalive-interval",
    "grpc-keepalive-timeout",
    "max-concurrent-streams",
    "log-rotation-config-json",
    "enable-log-rotation",
    "log-format",
    "logger",
    "bcrypt-cost",
    "discovery-fallback",
    "discovery-proxy",
    "discovery-srv-name",
    "proxy-failure-wait",
    "proxy-refresh-interval",
    "proxy-dial-timeout",
    "proxy-write-timeout",
    "proxy-read-timeout",
    "experimental-backend-bbolt-freelist-type",
    "experimental-compaction-batch-limit",
    "experimental-compaction-sleep-interval",
    "compaction-batch-limit",
    "compaction-sleep-interval",
    "experimental-warning-apply-duration",
    "warning-apply-duration",
    "experimental-warning-unary-request-duration",
    "warning-unary-request-duration",
    "experimental-memory-mlock",
    "memory-mlock",
    "experimental-bootstrap-defrag-threshold-megabytes",
    "bootstrap-defrag-threshold-megabytes",
    "experimental-txn-mode-write-with-shared-buffer",
    "downgrade-check-time",
    "experimental-downgrade-check-time",
    "experimental-distributed-tracing-address",
    "experimental-distributed-tracing-service-name",
    "experimental-distributed-tracing-instance-id",
    "experimental-distributed-tracing-sampling-rate",
    "metrics",
    "experimental-lease-checkpoint-persist",
    "experimental-enable-lease-checkpoint-persist",
    "experimental-compact-hash-check-time",
    "compact-hash-check-time",
    "experimental-enable-lease-checkpoint",
    "experimental-stop-grpc-service-on-defrag",
    "enable-pprof",
    "raft-read-timeout",
    "raft-write-timeout",
    *(f"distributed-tracing-{name}" for name in ("address", "instance-id", "sampling-rate", "service-name")),
}
_DISCOVERY = """cacert cert dial-timeout endpoints insecure-skip-tls-verify insecure-transport keepalive-time
keepalive-timeout key password request-timeout token user"""
# The accepted values of each restricted flag, and the reason.
ONLY: dict[str, tuple[tuple[str, ...], str]] = {
    "wal-dir": (
        _OFF,
        "the WAL is always in DATA-DIR/member/wal; put the data directory where it should be, or link that folder",
    ),
    "pre-vote": (("true",), "an election always begins with a pre-vote here"),
    "enable-v2": (_OFF, "there is no v2 API"),
    "experimental-enable-v2v3": (_OFF, "there is no v2 API"),
    "proxy": (("", "off"), "there is no v2 proxy"),
    "discovery": (_OFF, "there is no discovery: list all initial members in --initial-cluster"),
    "discovery-srv": (_OFF, "there is no discovery: list all initial members in --initial-cluster"),
    "auto-tls": (_OFF, "certificates are not generated: give --cert-file and --key-file"),
    "peer-auto-tls": (_OFF, "certificates are not generated: give --peer-cert-file and --peer-key-file"),
    "client-crl-file": (_OFF, "certificate revocation lists are not supported"),
    "peer-crl-file": (_OFF, "certificate revocation lists are not supported"),
    "client-cert-file": (_OFF, "members present --peer-cert-file to each other"),
    "client-key-file": (_OFF, "members present --peer-cert-file to each other"),
    "peer-client-cert-file": (_OFF, "members present --peer-cert-file to each other"),
    "peer-client-key-file": (_OFF, "members present --peer-cert-file to each other"),
    "client-cert-allowed-hostname": (_OFF, "names in certificates of clients are not compared; use users and roles"),
    "client-cert-allowed-cn": (_OFF, "names in certificates of clients are not compared; use users and roles"),
    "peer-cert-allowed-cn": (_OFF, "names in certificates of members are not compared; use a separate CA for peers"),
    "peer-cert-allowed-hostname": (
        _OFF,
        "names in certificates of members are not compared; use a separate CA for peers",
    ),
    "peer-skip-client-san-verification": (
        _OFF,
        "addresses in certificates of members that dial are never compared; leave it out",
    ),
    "experimental-peer-skip-client-san-verification": (
        _OFF,
        "addresses in certificates of members that dial are never compared",
    ),
    "auth-token": (("", "simple"), "only simple tokens are supported, not JSON Web Tokens"),
    "auth-token-ttl": (("300",), "the token TTL is fixed at five minutes"),
    "cors": (("", "*"), "all origins are always allowed"),
    "host-whitelist": (("", "*"), "the Host header is not checked"),
    "log-outputs": (("", "default", "stderr"), "the log goes to standard error"),
    "unsafe-no-fsync": (_OFF, "acknowledged writes are always synced to disk"),
    "experimental-corrupt-check-time": (
        ("", "0", "0s"),
        "members are compared when they start (--experimental-initial-corrupt-check), or by etcdctl endpoint hashkv",
    ),
    "corrupt-check-time": (("", "0", "0s"), "members are compared when they start, or by etcdctl endpoint hashkv"),
    "experimental-compact-hash-check-enabled": (
        _OFF,
        "members are compared when they start, or by etcdctl endpoint hashkv",
    ),
    "experimental-enable-distributed-tracing": (_OFF, "there is no tracing"),
    "experimental-local-address": (_OFF, "peers are dialled from whatever address the system chooses"),
    "experimental-max-learners": (("1",), "one learner at a time"),
    "max-learners": (("1",), "one learner at a time"),
    "enable-distributed-tracing": (_OFF, "there is no tracing"),
    "listen-client-http-urls": (_OFF, "--listen-client-urls serves both gRPC and HTTP"),
    **{f"discovery-{name}": (_OFF, "there is no discovery") for name in _DISCOVERY.split()},
    "exit-on-discovery-failure": (_OFF, "there is no discovery"),
}
_SECTIONS = {"client-transport-security": "", "peer-transport-security": "peer-"}
_ALLOWED_IN_FILE = {"allowed-cn": "cert-allowed-cn", "allowed-hostname": "cert-allowed-hostname"}


class FlagError(Exception):
    """A flag is unknown or has an invalid value."""


_UNIMPLEMENTED = NO_EFFECT | set(ONLY)


class _Parser(argparse.ArgumentParser):
    #: Each flag's name, without its leading dashes -> its attribute.
    names: Mapping[str, str] = {}

    def add_argument(self, *spellings: str, **settings: Any) -> argparse.Action:
        action = super().add_argument(*spellings, **settings)
        self.names = {**self.names, **{flag[2:]: action.dest for flag in spellings if flag.startswith("--")}}
        return action


def parser(others: Iterable[str] = ()) -> _Parser:
    """Build the argument parser. ``others`` are the unimplemented etcd flags to accept; adding all of them would slow
    start-up.
    """
    flag_parser = _Parser(
        prog="etcd_raft", description="A key-value store that speaks the etcd v3 API.", allow_abbrev=False,
        epilog="Flags may also come from the environment (ETCD_NAME for --name). Other etcd flags are accepted "
        "if they have no effect, and rejected with a reason if they request an unsupported feature.",
    )  # fmt: skip
    flag_parser.add_argument("--name", default="default", help="name of this member")
    flag_parser.add_argument("--data-dir", default="", help="data directory (default NAME.etcd)")
    flag_parser.add_argument(
        "--config-file", default="", help="YAML file of flags; other flags and the environment are then ignored"
    )
    flag_parser.add_argument("--listen-client-urls", default="http://localhost:2379")
    flag_parser.add_argument("--advertise-client-urls", default="")
    flag_parser.add_argument("--listen-peer-urls", default="http://localhost:2380")
    flag_parser.add_argument("--initial-advertise-peer-urls", default="")
    flag_parser.add_argument("--initial-cluster", default="", help="NAME=PEERURL,... of all initial members")
    flag_parser.add_argument("--initial-cluster-state", default="new", choices=("new", "existing"))
    flag_parser.add_argument("--initial-cluster-token", default="etcd-cluster")
    flag_parser.add_argument(
        "--listen-metrics-urls",
        default="",
        help="additional URLs that serve /health and /metrics",
    )
    flag_parser.add_argument("--heartbeat-interval", type=int, default=100, help="milliseconds")
    flag_parser.add_argument("--election-timeout", type=int, default=1000, help="milliseconds")
    for prefix, audience in (("", "clients"), ("peer-", "members")):
        flag_parser.add_argument(f"--{prefix}cert-file", default="", help=f"certificate presented to {audience}")
        flag_parser.add_argument(f"--{prefix}key-file", default="")
        flag_parser.add_argument(f"--{prefix}trusted-ca-file", default="")
        _add_boolean(flag_parser, f"--{prefix}client-cert-auth", default=False)
    flag_parser.add_argument("--cipher-suites", default="", help="TLS 1.2 cipher suites, by their Go names")
    flag_parser.add_argument("--tls-min-version", default="", choices=("", "TLS1.2", "TLS1.3"))
    flag_parser.add_argument("--tls-max-version", default="", choices=("", "TLS1.2", "TLS1.3"))
    flag_parser.add_argument("--quota-backend-bytes", type=int, default=0, help="space quota; 0 is 2 GiB")
    flag_parser.add_argument(
        "--snapshot-count", type=int, default=10_000, help="applied entries between two checkpoints"
    )
    # etcd calls it --experimental-snapshot-catchup-entries, later --snapshot-catchup-entries.
    flag_parser.add_argument(
        "--snapshot-catchup-entries", "--experimental-snapshot-catchup-entries", type=int, default=5_000,
        help="applied entries to retain, so that a slightly lagging follower needs no snapshot",
    )  # fmt: skip
    flag_parser.add_argument("--max-request-bytes", type=int, default=1536 * 1024)
    flag_parser.add_argument("--max-txn-ops", type=int, default=128)
    flag_parser.add_argument("--auto-compaction-mode", default="periodic", choices=("periodic", "revision"))
    flag_parser.add_argument(
        "--auto-compaction-retention", default="0", help="0 is off; hours or a duration; or revisions"
    )
    flag_parser.add_argument(
        "--experimental-watch-progress-notify-interval", "--watch-progress-notify-interval", default="10m", type=seconds
    )
    _add_boolean(
        flag_parser,
        "--experimental-initial-corrupt-check",
        default=False,
        help="compare with the other members before serving",
    )
    flag_parser.add_argument("--feature-gates", default="", help="only InitialCorruptCheck is supported")
    _add_boolean(flag_parser, "--strict-reconfig-check", default=True)
    _add_boolean(flag_parser, "--force-new-cluster", default=False)
    _add_boolean(
        flag_parser,
        "--grow-cluster",
        default=False,
        help="without data, wait for the first member of --initial-cluster, and join its store if it has one",
    )
    _add_boolean(flag_parser, "--enable-grpc-gateway", default=True, help="serve the JSON gateway on the client URLs")
    flag_parser.add_argument(
        "--log-level", default="info", choices=("debug", "info", "warn", "error", "panic", "fatal")
    )
    for name in others:
        flag_parser.add_argument(f"--{name}", nargs="?", const="true", default=None, help=argparse.SUPPRESS)
    return flag_parser


def parse(argv: list[str], environment: Mapping[str, str] | None = None) -> tuple[argparse.Namespace, list[str]]:
    """Return the parsed flags and notices to log. Raises ``FlagError``; syntax errors exit with a usage message."""
    environment = os.environ if environment is None else environment
    # Go accepts a single dash before long flags.
    argv = [re.sub(r"^-([a-z])", r"--\1", argument) for argument in argv]
    notes: list[str] = []
    variables = {name: value for name, value in environment.items() if name.startswith("ETCD_") and value}
    path = _flag_value(argv, "--config-file") or variables.get("ETCD_CONFIG_FILE", "")
    if path:
        argv = _from_file(Path(path))
        variables = {}
        notes.append(f"using only the flags in {path}")
    explicit = {argument[2:].partition("=")[0] for argument in argv if argument.startswith("--")}
    from_variables = {variable.removeprefix("ETCD_").lower().replace("_", "-") for variable in variables}
    flag_parser = parser(_UNIMPLEMENTED & (explicit | from_variables))
    if path and (unknown := explicit - set(flag_parser.names)):
        raise FlagError(f"--config-file: {path}: {min(unknown)!r} is not a flag known to this store")
    defaults, environment_notes = _from_environment(variables, flag_parser.names, explicit)
    flag_parser.set_defaults(**defaults)
    notes += environment_notes
    flags = flag_parser.parse_args(argv)
    notes += _check_unimplemented(flags)
    return flags, notes


def _flag_value(argv: list[str], name: str) -> str:
    """Return the value of one flag without a full parse, or an empty string."""
    for index, argument in enumerate(argv):
        if argument == name:
            return argv[index + 1] if index + 1 < len(argv) else ""
        if argument.startswith(f"{name}="):
            return argument.partition("=")[2]
    return ""


def _from_environment(
    variables: Mapping[str, str], names: Mapping[str, str], explicit: set[str]
) -> tuple[dict[str, str], list[str]]:
    """Return the flag defaults that ``ETCD_*`` variables set, and notices about the variables that are unused."""
    flags_by_variable = {f"ETCD_{name.upper().replace('-', '_')}": name for name in names}
    defaults: dict[str, str] = {}
    notes: list[str] = []
    for variable, value in variables.items():
        name = flags_by_variable.get(variable)
        if name is None:
            notes.append(f"unrecognized environment variable {variable}={value}")
        elif name in explicit:
            notes.append(f"recognized environment variable {variable}, but unused: shadowed by the flag --{name}")
        else:
            defaults[names[name]] = value  # argparse converts a default that is text as it converts a flag
    return defaults, notes


def _from_file(path: Path) -> list[str]:
    """Convert a YAML config file to command-line arguments."""
    try:
        content = reader.load_file(path)
    except reader.ReadError as error:
        raise FlagError(f"--config-file: {error}") from None
    if not isinstance(content, dict):
        raise FlagError(f"--config-file: {path} is not a mapping of flags")
    argv: list[str] = []
    for key, value in content.items():
        if key in _SECTIONS:
            if not isinstance(value, dict | None):
                raise FlagError(f"--config-file: {path}: {key} is not a mapping of flags")
            for inner, setting in (value or {}).items():
                argv += _argument(_SECTIONS[key] + _ALLOWED_IN_FILE.get(inner, str(inner)), setting)
        else:
            argv += _argument(str(key), value)
    return argv


def _argument(name: str, value: Any) -> list[str]:
    if value is None or value == "":
        return []
    if isinstance(value, list):
        value = ",".join(map(str, value))
    elif isinstance(value, bool):
        value = str(value).lower()
    if name == "proxy" and value == "false":
        value = "off"  # YAML parses "off" as false
    return [f"--{name}={value}"]


def _check_unimplemented(flags: argparse.Namespace) -> list[str]:
    """Reject unsupported flag values and apply ``--feature-gates``. Return notices for flags without effect."""
    notes = []
    for name in sorted(NO_EFFECT):
        value = getattr(flags, name.replace("-", "_"), None)
        if value is not None:
            notes.append(f"--{name}={value} has no effect in this store")
    for name, (allowed, reason) in ONLY.items():
        value = getattr(flags, name.replace("-", "_"), None)
        if value is not None and value not in allowed:
            raise FlagError(f"--{name}={value}: {reason}")
    for gate in filter(None, flags.feature_gates.split(",")):
        name, _, value = gate.partition("=")
        if name == "InitialCorruptCheck":
            flags.experimental_initial_corrupt_check = boolean(value)
        elif value.lower() != "false":
            raise FlagError(f"--feature-gates: {gate}: this store has no such feature")
    return notes


def _add_boolean(flag_parser: argparse.ArgumentParser, *names: str, default: bool, help: str | None = None) -> None:
    flag_parser.add_argument(*names, nargs="?", const=True, default=default, type=boolean, help=help)


def boolean(text: str) -> bool:
    if (value := parse_bool(text)) is None:
        raise argparse.ArgumentTypeError(f"{text!r} is neither true nor false")
    return value


def seconds(text: str) -> float:
    """Parse a Go duration such as ``1m30s`` into seconds."""
    nanoseconds = parse_nanoseconds(text)
    if nanoseconds is None or nanoseconds < 0:
        raise argparse.ArgumentTypeError(f"{text!r} is not a duration such as 10m or 1h30m")
    return nanoseconds / SECOND

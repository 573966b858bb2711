"""The output of ``mk8s join`` and ``mk8s token``. Upstream: ``kubeadm join`` and ``kubeadm token``."""

import asyncio
import socket
import sys
import time
from collections.abc import Callable
from functools import wraps
from typing import Any

from cryptography import x509

from minik8s.cli import flags
from minik8s.cli.command import declare_local
from minik8s.cli.flags import FlagError
from minik8s.cli.local import joined_node
from minik8s.cli.local.clusterflags import ListPhasesFlags, NameOptions
from minik8s.cli.local.reporting import name_flag
from minik8s.cli.util.terminal import columns
from minik8s.cluster import ClusterError
from minik8s.cluster.certs import credentials
from minik8s.cluster.host.networking import overlaps
from minik8s.cluster.machines import discovery, store, tokens, uploadcerts, wireguard
from minik8s.cluster.operations.lifecycle import joining
from minik8s.cluster.operations.lifecycle.up import UpOptions, up
from minik8s.cluster.operations.nodes import membership
from minik8s.cluster.planning import machine
from minik8s.cluster.planning.fullplan import full_plan
from minik8s.cluster.processes import boot, control
from minik8s.cluster.progress import Progress
from minik8s.cluster.state import selection
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec

_TOKEN_TTL = 24 * 3600.0
_CONTROL_PLANE_TOKEN_TTL = 2 * 3600.0


def _reporting[OptionsT](command: Callable[[OptionsT], None]) -> Callable[[OptionsT], int]:
    """Decorate a command, so that its ClusterError is printed and becomes the exit code."""

    @wraps(command)
    def run(options: OptionsT) -> int:
        try:
            command(options)
        except ClusterError as error:
            print(f"error: {error}", file=sys.stderr)
            return 1
        return 0

    return run


# -- join -------------------------------------------------------------------------------------------------------------


def _check(options: JoinFlags) -> None:
    if options.server and not (options.token and options.discovery_token_ca_cert_hash):
        raise FlagError("--token and --discovery-token-ca-cert-hash are both required, to authenticate the cluster")
    if options.control_plane != bool(options.certificate_key):
        raise FlagError("--control-plane and --certificate-key must be used together")
    if options.dry_run and not options.server:
        raise FlagError("--dry-run needs the cluster's address")


class JoinFlags(ListPhasesFlags):
    server: str | None = flags.optional_argument("ADDRESS:PORT", "address of the cluster's API server")
    name: str = flags.string("name of the cluster (default: default)", default="default")
    token: str | None = flags.optional(str, "bootstrap token from mk8s token create")
    discovery_token_ca_cert_hash: list[str] = flags.string_array(
        "expected hash of the cluster CA's public key", placeholder="sha256:HASH"
    )
    control_plane: bool = flags.boolean("also run the control plane, and a store member unless etcd is external")
    certificate_key: str = flags.string("with --control-plane: decrypts the CA keys", placeholder="KEY")
    node_name: str | None = flags.optional(str, "name of the node (default: the host name)")
    node_label: list[str] = flags.string_array("label of the node", placeholder="KEY=VALUE")
    node_taint: list[str] = flags.string_array(
        "taint of the node, such as node-role.kubernetes.io/control-plane:NoSchedule", placeholder="KEY[=VALUE]:EFFECT"
    )
    boot: bool = flags.boolean("start the node at every system boot (systemd)")
    timeout: float = flags.custom(flags.read_seconds, "how long to wait (default: 2m)", "2m", placeholder="DURATION")


@declare_local(
    "join",
    JoinFlags,
    "Join this machine to a cluster on another machine. Without an address, resume the node that joined earlier.",
)
@_reporting
def join(options: JoinFlags) -> None:
    """Join the cluster at the given address, or resume the node that joined earlier."""
    _check(options)
    home = Home(options.name)
    progress = Progress()
    if options.boot:
        boot.possible()
    if options.server and options.token:
        pins = options.discovery_token_ca_cert_hash
        node_name = socket.gethostname().lower() if options.node_name is None else options.node_name
        requested = joining.JoinOptions(options.name, options.server, options.token, pins, node_name, options.timeout)
        requested.certificate_key = options.certificate_key
        requested.labels = options.node_label
        requested.taints = options.node_taint
        if options.dry_run:
            joining.dry_run(requested, progress)
            return
        spec = joining.join(requested, progress)
        overlaps.report(spec, progress)
        if options.boot:
            enabled = boot.enable(home)
            boot.start(home)
            progress.done(enabled)
    elif joined_node.has_joined(home):
        spec = Spec.load(home)
        joined_node.resume(home, progress, options.timeout, boot=options.boot)
    else:
        raise ClusterError("no cluster address: run mk8s token create --print-join-command on a control plane")
    name = name_flag(home.name)
    print(
        f"\nThis machine is node {spec.node_names[0]}. mk8s status{name} shows it, mk8s down{name} stops it, "
        "and with --leave it leaves the cluster."
    )


# -- token ------------------------------------------------------------------------------------------------------------


def _control_plane(home: Home) -> Spec:
    """Return the spec of the control plane that runs on this machine. Raises ClusterError."""
    if not joined_node.has_joined(home):
        return membership.running(home)
    spec = Spec.load(home)
    if not spec.role.runs_control_plane:
        raise ClusterError("this machine is a worker: run this command on a control plane")
    if not control.supervisor_alive(home):
        raise ClusterError(f"cluster {home.name} does not run: mk8s up --name {home.name}")
    return spec


class TokenCreateOptions(NameOptions):
    token: str | None = flags.optional_argument(
        "TOKEN", "the token, such as abcdef.0123456789abcdef (default: a random one)"
    )
    ttl: float | None = flags.optional(
        flags.read_seconds, "token lifetime (default: 24h; 0: unlimited)", placeholder="DURATION"
    )
    description: str = flags.string("note on the token's purpose")
    control_plane: bool = flags.boolean("for a control plane machine; valid for two hours by default")
    wireguard: bool = flags.boolean(
        "use WireGuard between all machines, also those that have joined; workers may then be behind NAT"
    )
    print_join_command: bool = flags.boolean("print the full mk8s join command")


@declare_local(
    "token create", TokenCreateOptions, "Create a bootstrap token, and open the cluster to joining machines."
)
@_reporting
def create(options: TokenCreateOptions) -> None:
    """Create a token, after reconfiguring the cluster for the machines that may join with it."""
    home = Home(selection.cluster(options.name))
    spec = _control_plane(home)
    server = tokens.joinable(spec)
    token = options.token or tokens.generate()
    credentials.write(spec, home, full_plan(spec, home))  # so that no machine is handed a damaged CA
    default_ttl = _CONTROL_PLANE_TOKEN_TTL if options.control_plane else _TOKEN_TTL
    ttl = default_ttl if options.ttl is None else options.ttl
    secret = tokens.secret(token, ttl, options.description, time.time())

    if options.wireguard or spec.config.wireguard:
        flags = {"for_control_plane": options.control_plane, "will_switch": options.wireguard}
        if warning := asyncio.run(tokens.check_wireguard(home, spec, **flags)):
            print(f"warning: {warning}", file=sys.stderr)

    wanted = UpOptions(home.name)
    if not spec.role.admits_machines:
        wanted.config.machines = True
    if options.control_plane and not spec.role.store_address:
        wanted.config.store_address = tokens.address(spec)
    if options.wireguard:
        wireguard.require()
        wireguard.public_key(home)  # create the key before the host agent needs it
        wanted.config.wireguard = True
    if spec.config | wanted.config != spec.config:
        spec = up(wanted, Progress(quiet=True)).spec

    key = uploadcerts.new_key() if options.control_plane else ""
    if key and machine.members(spec):  # a store's only member has had no reason to know its address
        asyncio.run(store.update_peer_urls(home, machine.view(spec), machine.address(spec)))
    asyncio.run(tokens.create(home, spec, secret, key))
    if options.wireguard and (nodes := asyncio.run(tokens.switch_to_wireguard(home, spec))):
        done = f"each is done once it has an address in {spec.subnet}: mk8s get nodes -o wide"
        print(f"asked {', '.join(nodes)} to switch to WireGuard; {done}", file=sys.stderr)
    if options.print_join_command:
        pin = discovery.pin(x509.load_pem_x509_certificate((home.pki / "ca.crt").read_bytes()))
        control_plane_flags = f" --control-plane --certificate-key {key}" if key else ""
        print(f"mk8s join {server} --token {token} --discovery-token-ca-cert-hash {pin}{control_plane_flags}")
    else:
        print(token)


@declare_local("token list", NameOptions, "List the bootstrap tokens of a cluster.")
@_reporting
def list_(options: NameOptions) -> None:
    home = Home(selection.cluster(options.name))
    _control_plane(home)
    rows: list[list[Any]] = [tokens.row(obj, time.time()) for obj in asyncio.run(tokens.listed(home))]
    columns(rows, header=["TOKEN", "TTL", "EXPIRES", "USAGES", "DESCRIPTION"], trim=True)


class TokenDeleteOptions(NameOptions):
    token: str = flags.argument("TOKEN", "the token, or its ID (the part before the dot)")


@declare_local(
    "token delete", TokenDeleteOptions, "Revoke a bootstrap token. Machines that joined with it stay in the cluster."
)
@_reporting
def delete(options: TokenDeleteOptions) -> None:
    home = Home(selection.cluster(options.name))
    identity = options.token.partition(".")[0]
    _control_plane(home)
    asyncio.run(tokens.delete(home, identity))
    print(f"token {identity} deleted")

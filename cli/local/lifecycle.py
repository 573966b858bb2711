"""The output of ``mk8s up``, ``down`` and ``status``."""

from __future__ import annotations

import os
import signal
import sys
import time
from typing import TYPE_CHECKING, Any, NoReturn
from urllib.parse import urlsplit

import orjson

from minik8s.cli import flags
from minik8s.cli.command import declare_local
from minik8s.cli.federation import local
from minik8s.cli.flags import FlagError
from minik8s.cli.local import joined_node, sudo, up_config
from minik8s.cli.local.clusterflags import ClusterFlags, NameOptions
from minik8s.cli.root import run
from minik8s.cli.util.terminal import aligned, escaped
from minik8s.cluster import ClusterError
from minik8s.cluster.certs import kubeconfig
from minik8s.cluster.host.networking import overlaps
from minik8s.cluster.host.networking.gateway import ingress_url
from minik8s.cluster.planning.apibalancer import servers_file
from minik8s.cluster.planning.federation import MARKER
from minik8s.cluster.processes import control, environment
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.ownership import stranger_at
from minik8s.cluster.state import disk, selection
from minik8s.cluster.state.clone import COMPOSE, clone
from minik8s.cluster.state.home import Home
from minik8s.kubeclient import ApiError, TransportError
from minik8s.kubeclient.config.kubeconfigfile import MalformedConfig
from minik8s.util.formats.sizes import megabytes

if TYPE_CHECKING:
    from minik8s.cluster.operations.health.status import Status
    from minik8s.cluster.operations.lifecycle.up import Result, UpOptions


# -- up -------------------------------------------------------------------------------------------------------------


class UpFlags(ClusterFlags):
    name: Any = flags.optional(str, "name of the cluster (default: default)")
    listen: list[str] = flags.string_array(
        "host name or address for remote access to the API server", placeholder="HOST"
    )
    publish_services: bool | None = flags.negatable(
        "let Ingresses, LoadBalancer Services and NodePorts answer at every machine's own address; needs --listen"
    )
    boot: bool = flags.boolean("start the cluster at every system boot (systemd)")
    merge_kubeconfig: bool = flags.boolean("also add the cluster to your own kubeconfig")
    dry_run: bool = flags.boolean("run the checks and list the phases, without changing the cluster")


@declare_local(
    "up",
    UpFlags,
    "Create, resume or extend a cluster, and wait until it is ready.\n\n"
    "Examples:\n"
    "  mk8s up -f examples/01-hello.yaml\n"
    "  mk8s up --name big --nodes 3 --etcd 3",
)
def up(options: UpFlags) -> int:
    """Run ``mk8s up``."""
    options.check()
    # An `up` that is terminated, or whose terminal closes, cleans up just like an interrupted one.
    signal.signal(signal.SIGTERM, interrupt)
    if signal.getsignal(signal.SIGHUP) == signal.SIG_DFL:  # not under nohup
        signal.signal(signal.SIGHUP, interrupt)
    try:
        return _up(options)
    except BrokenPipeError:
        raise
    except Exception as error:
        from minik8s.cli.local import apparmor

        apparmor.offer_profile(error)
        return report(error)


def report(error: Exception) -> int:
    """Print a failure without a traceback and return the exit code. With ``MK8S_DEBUG`` set, raise it instead."""
    if os.environ.get("MK8S_DEBUG"):
        raise error
    if isinstance(error, MalformedConfig):
        error = ClusterError(error.with_remedy())
    expected = isinstance(error, ClusterError | OSError | ApiError | TransportError)
    unexpected = f"unexpected {type(error).__name__}: {error} (MK8S_DEBUG=1 shows where)"
    print(f"error: {disk.explain(error) if expected else unexpected}", file=sys.stderr)
    return 1


def up_options(options: ClusterFlags) -> UpOptions:
    """Convert the flags of ``up`` or ``with`` to the options of :func:`cluster.operations.lifecycle.up.up`."""
    from minik8s.cluster.operations.lifecycle.up import UpOptions

    etcd = options.etcd
    config = up_config.settings(options)
    if isinstance(etcd, str):
        files = {"ca": options.etcd_cafile, "cert": options.etcd_certfile, "key": options.etcd_keyfile}
        paths = {f"etcd_{kind}file": os.path.abspath(file) for kind, file in files.items() if file}
        config.external_etcd = {"etcd_servers": etcd, **paths}
        etcd = 0
    if behavior := options.hollow_behavior():
        config.hollow = behavior
    shape = (options.nodes, etcd, options.apiservers, options.runtime, options.api_port)
    return UpOptions(
        options.name,
        *shape,
        options.timeout or None,
        config=config,
        endpoint=options.container_runtime_endpoint,
        hollow_nodes=options.hollow_nodes,
        upstream=up_config.upstream(options),
        provider=options.provider,
        layout=options.layout,
        kubernetes_version=options.kubernetes_version,
        subnet=options.subnet,
        service_cidr=options.service_cidr,
        dry_run=options.dry_run,
    )


def interrupt(*_: object) -> NoReturn:
    """Handle a signal as if it were Ctrl-C."""
    raise KeyboardInterrupt


def _up(options: UpFlags) -> int:
    """Start the cluster, apply the manifests of ``-f``, and print what to do next."""
    progress = Progress()
    file = up_config.read(options)
    if (home := Home(options.name)).exists():
        from minik8s.cluster.operations.lifecycle import booting  # a new cluster does not need this import

        if not options.dry_run:
            _note_changed_environment(home, progress)
        shape = (options.nodes, options.etcd, options.apiservers, options.runtime, options.api_port, options.config)
        is_unchanged = all(value is None for value in shape) and not options.listen and not up_config.upstream(options)
        booting.prepare(home, progress, options.timeout or None, is_unchanged=is_unchanged, dry_run=options.dry_run)
    if joined_node.has_joined(Home(options.name)) and not up_config.changes_cluster_settings(options):
        return joined_node.up(options, progress)

    from minik8s.cluster.operations.lifecycle import up as starting

    deadline = deadline_of(options)
    result = starting.up(up_options(options), progress, file)
    if options.dry_run:
        return 0
    overlaps.report(result.spec, progress)
    update_hub(result.home)
    code = 0
    if options.filename:
        try:
            code = apply_and_wait(options, result, progress, deadline)
        except KeyboardInterrupt:
            progress.note(
                f"interrupted: the cluster is up and stays so until: {_invocation()} down{_name_flag(options.name)}"
            )
            raise

    if options.merge_kubeconfig:
        _merge_kubeconfig(result, progress)
    up_config.finish(options, result, progress)
    _print_next_steps(result, merged=options.merge_kubeconfig)
    return code


def _note_changed_environment(home: Home, progress: Progress) -> None:
    """Say how to apply changed variables. ``up`` does not: sudo or another terminal may just lack them."""
    if changes := environment.changes(home):
        command = _invocation()
        if sudo.invoking_user() is not None:
            command = command.replace("sudo ", "sudo -E ", 1)
        progress.note(
            f"the cluster keeps the variables that it was started with, and {', '.join(changes)}; "
            f"to apply this shell's without stopping pods: {command} upgrade --name {home.name}"
        )


def _is_hub(home: Home) -> bool:
    return os.path.exists(home.path / MARKER)


def update_hub(home: Home) -> None:
    """Bring the federation API of a running cluster up to date, if it is a hub."""
    if _is_hub(home):
        local.update_hub(home)


def _purge_warning(home: Home) -> str:
    if not _is_hub(home):
        return ""
    other_servers = servers_file(home)
    hub_lives_on = other_servers.exists() and other_servers.stat().st_size > 0
    return "" if hub_lives_on else local.purge_warning(home)


def deadline_of(options: ClusterFlags) -> float | None:
    """Return when ``--timeout`` expires on the monotonic clock; None without one."""
    return time.monotonic() + options.timeout if options.timeout else None


def apply_and_wait(options: ClusterFlags, result: Result, progress: Progress, deadline: float | None) -> int:
    """Apply the manifests of ``-f``, wait for their workloads unless ``--no-wait``, and return the exit code."""
    from minik8s.cli.kustomize import apply_arguments

    for words in apply_arguments(options.filename):
        if code := run("apply", [*words, "--kubeconfig", str(result.home.own_kubeconfig)], uses_kuberc=False):
            return code
    if not options.no_wait:
        from minik8s.cli.local import readiness  # it brings the diagnosis, which loads while the pods start

        timeout = None if deadline is None else max(1.0, round(deadline - time.monotonic()))
        return readiness.wait_and_show(options.filename, result, progress, timeout)
    return 0


def _merge_kubeconfig(result: Result, progress: Progress) -> None:
    target = kubeconfig.user_file()
    kubeconfig.merge(target, orjson.loads(result.home.own_kubeconfig.read_bytes()))
    progress.done(f"merged into {target}; its current context is now mk8s-{result.home.name}")


def _invocation() -> str:
    """Return the command by which the user ran mk8s, so that suggested commands work in their shell."""
    return sudo.command()


def _name_flag(name: str) -> str:
    return "" if name == selection.DEFAULT else f" --name {name}"


def _verified_ingress_url(result: Result) -> str:
    if not (url := ingress_url(result.spec, result.home)):
        return ""
    parts = urlsplit(url)
    return "" if stranger_at(result.spec, result.home, parts.hostname or "", parts.port or 80) else url


def _print_next_steps(result: Result, *, merged: bool) -> None:
    name = _name_flag(result.home.name)
    print()
    print(f"Cluster {result.home.name} is {'up' if result.changed else 'up, as before'}. Next:")
    if not merged or sudo.invoking_user() is not None:  # under sudo it was merged into root's file
        for step in sudo.kubeconfig_steps(result.home.name, result.home.kubeconfig):
            print(f"  {step}")
    print(f"  kubectl get nodes          (or: {_invocation()} get nodes)")
    if url := _verified_ingress_url(result):
        print(f"  kubectl get ingress        (they answer at {url})")
    print(f"  {_invocation()} status{name}")
    print(f"  {_invocation()} down{name}")


# -- down -----------------------------------------------------------------------------------------------------------


class DownOptions(NameOptions):
    purge: bool = flags.boolean(
        "also delete its data, certificates and logs; any cluster but default needs --name. A joined machine first "
        "leaves its cluster"
    )
    leave: bool = flags.boolean("take a joined machine out of its cluster: evict all its pods, and set its data aside")
    keep_data: bool = flags.boolean("only stop, which is the default")
    keep_boot: bool = flags.boolean("keep the boot unit that up --boot installed")
    grace_period: float | None = flags.optional(
        flags.read_seconds,
        "the most time that pods get to stop; 0 kills them at once (default: each pod's own grace period, with "
        "--purge 0)",
        placeholder="DURATION",
    )


@declare_local(
    "down",
    DownOptions,
    "Stop a cluster and undo its changes to this machine. Its data is kept. A machine that joined stays in its "
    "cluster, and up resumes it.",
)
def down(options: DownOptions) -> int:
    """Run ``mk8s down``."""
    if options.purge + options.leave + options.keep_data > 1:
        raise FlagError("only one of --purge, --leave and --keep-data may be set")
    # Ignore SIGTERM: an interrupted teardown would leave the host half cleaned up.
    signal.signal(signal.SIGTERM, signal.SIG_IGN)
    from minik8s.cluster.operations.lifecycle.down import down as take_down

    try:
        named = options.name
        options.name = selection.for_purge(named) if options.purge else selection.cluster(named)
        home = Home(options.name)
        existed = home.is_marked()
        if not existed and not named and selection.clone_kubeconfig():
            raise ClusterError("this clone's cluster runs under Compose: use docker compose down, or --name compose")
        is_clone = not existed and named == COMPOSE and clone()
        if not (existed and options.purge):
            _refuse_if_elsewhere(home, named, "down")  # never advise a purge of a cluster that is only a guess
        if options.leave and not joined_node.has_joined(home):
            raise ClusterError(
                f"this machine has joined no cluster {home.name}, so it cannot leave one; "
                f"to stop that cluster: {_invocation()} down --name {home.name}"
            )
        leaves = existed and (options.leave or options.purge)
        has_left = leaves and joined_node.leave(home, purge=options.purge, grace_period=options.grace_period)
        warning = _purge_warning(home) if options.purge else ""
        try:
            was_running = take_down(options.name, Progress(), purge=options.purge, grace_period=options.grace_period)
        finally:
            if not options.keep_boot:
                up_config.remove_boot_unit(home)
        if has_left and not options.purge:
            joined_node.set_aside(home)
            return 0
    except Exception as error:
        return report(error)

    if is_clone:
        print(
            "cluster compose " + ("is gone, its data too" if options.purge else "is down until: docker compose up -d")
        )
    elif not existed:
        print(f"there is no cluster {options.name}" + (" any more" if was_running else ": nothing to do"))
    elif options.purge:
        data = "; what is yours is kept" if os.path.exists(home.path) else ", its data too"
        print(f"cluster {options.name} is gone{data}", flush=True)
        if warning:
            print(warning, file=sys.stderr)
    else:
        outcome = "is down" if was_running else "was not running"
        name = _name_flag(options.name)
        print(f"cluster {options.name} {outcome}; its data are kept in {home.path}")
        print(f"  {_invocation()} up{name}             resumes it")
        print(f"  {_invocation()} down{name} --purge   removes them")
    return 0


def _refuse_if_elsewhere(home: Home, named: str | None, verb: str) -> None:
    """Raise ClusterError if the cluster runs under another account (root or the sudo user), instead of reporting it
    absent.
    """
    is_own = os.access(home.run, os.W_OK)
    if is_own and control.supervisor_alive(home):
        return
    if advice := sudo.running_elsewhere(named, verb):
        raise ClusterError(advice)
    for folder in (home.path.parent, home.path):
        if os.path.isdir(folder) and not os.access(folder, os.X_OK):
            raise ClusterError(
                f"{folder} belongs to another user; if the cluster was started with sudo, use sudo here too"
            )


# -- status ---------------------------------------------------------------------------------------------------------


class StatusOptions(NameOptions):
    output: str | None = flags.choice(("json",), "machine-readable output format", short="o")


@declare_local(
    "status", StatusOptions, "Show every process and node of a cluster. The exit code is 0 only if all are healthy."
)
def status(options: StatusOptions) -> int:
    """Run ``mk8s status``."""
    from minik8s.cluster.operations.health.status import status as collect

    try:
        name = selection.cluster(options.name)
        if name != COMPOSE and not Home(name).exists():
            _refuse_if_elsewhere(Home(name), options.name, "status")
        cluster_status = collect(name)
    except Exception as error:
        return report(error)

    if not cluster_status.processes and (advice := sudo.running_elsewhere(options.name, "status")):
        cluster_status.problems.append(advice)
    if options.output == "json":
        sys.stdout.write(orjson.dumps(cluster_status.as_dict(), option=orjson.OPT_INDENT_2).decode() + "\n")
    else:
        _print_status(cluster_status)
    return 0 if cluster_status.healthy else 1


def _print_status(cluster: Status) -> None:
    if cluster.processes:
        print_columns(_process_table(cluster))
    if cluster.nodes or cluster.hollow_nodes:
        print()
        print_columns(_node_table(cluster))
        if len(cluster.machines) > 1:
            print()
            _print_machines(cluster)
        print("", *sudo.kubeconfig_steps(cluster.cluster, cluster.kubeconfig), sep="\n")
    for remark in filter(None, (cluster.snapshots, *cluster.warnings, cluster.without)):
        print(f"\n{remark}")
    for problem in cluster.problems:
        print(f"cluster {cluster.cluster}: {problem}", file=sys.stderr)


def _process_table(cluster: Status) -> list[list[Any]]:
    rows: list[list[Any]] = [["PROCESS", "PID", "ADDRESS", "HEALTH", "MEMORY", "RESTARTS", "AGE"]]
    for process in cluster.processes:
        memory = megabytes(process.memory) if process.memory else "-"
        age = _age(process.age) if process.pid else "-"
        health = process.health if len(process.health) <= 60 else f"{process.health[:57]}..."
        rows.append([process.name, process.pid or "-", process.address or "-", health, memory, process.restarts, age])
    total = sum(process.memory for process in cluster.processes)
    rows.append(["", "", "", "", megabytes(total), "", ""])

    programs = [process.upstream for process in cluster.processes]
    if any(programs):
        for row, program in zip(rows, ["UPSTREAM", *programs, ""], strict=True):
            row.append(program)
    return rows


def _node_table(cluster: Status) -> list[list[Any]]:
    rows: list[list[Any]] = [["NODE", "STATUS", "ADDRESS", "PODS"]]
    for node in cluster.nodes:
        rows.append([node.name, "Ready" if node.ready else "NotReady", node.address, node.pod_cidr or "-"])
    if cluster.hollow_nodes:
        rows.append([f"{cluster.hollow_nodes} hollow", f"{cluster.hollow_nodes_ready} Ready", "-", "240.0.0.0/8"])
    return rows


def _print_machines(cluster: Status) -> None:
    rows: list[list[Any]] = [["MACHINE", "ROLE", "ADDRESS", "STATUS", "STORE", "NODES"]]
    for machine in cluster.machines:
        members = ",".join(f"{name}={state}" for name, state in machine.members.items())
        status = "Ready" if machine.ready else "NotReady"
        rows.append([machine.name, machine.role, machine.address, status, members or "-", ",".join(machine.nodes)])
    print_columns(rows)
    if (spare := cluster.spare_control_planes) is not None:
        print(f"{spare or 'no'} more control plane{'s' if spare > 1 else ''} may fail")


def print_columns(rows: list[list[Any]]) -> None:
    """Print rows as left-aligned columns, with control characters escaped."""
    for line in aligned([[escaped(str(cell)) for cell in row] for row in rows]):
        print(line.rstrip())


def _age(seconds: float) -> str:
    for unit, size in (("d", 86400), ("h", 3600), ("m", 60)):
        if seconds >= 2 * size:
            return f"{int(seconds // size)}{unit}"
    return f"{int(seconds)}s"

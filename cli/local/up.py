"""``mk8s up``: starts a cluster, applies manifests, and says what to do next."""

import os
import signal
import time
from typing import Any
from urllib.parse import urlsplit

import orjson

from minik8s.cli import flags
from minik8s.cli.command import declare_local
from minik8s.cli.federation import local
from minik8s.cli.local import joined_node, sudo, up_config
from minik8s.cli.local.clusterflags import ClusterFlags
from minik8s.cli.local.reporting import interrupt, name_flag, report
from minik8s.cli.root import run
from minik8s.cluster.certs import kubeconfig
from minik8s.cluster.host.networking import overlaps
from minik8s.cluster.host.networking.gateway import ingress_url
from minik8s.cluster.operations.lifecycle import up as starting
from minik8s.cluster.operations.lifecycle.up import Result, UpOptions
from minik8s.cluster.processes import environment
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.ownership import stranger_at
from minik8s.cluster.state.home import Home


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
        from minik8s.cli.local import apparmor  # noqa: PLC0415

        apparmor.offer_profile(error)
        return report(error)


def up_options(options: ClusterFlags) -> UpOptions:
    """Convert the flags of ``up`` or ``with`` to the options of :func:`cluster.operations.lifecycle.up.up`."""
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
        registry_port=options.registry_port,
        dry_run=options.dry_run,
    )


def _up(options: UpFlags) -> int:
    """Start the cluster, apply the manifests of ``-f``, and print what to do next."""
    progress = Progress()
    file = up_config.read(options)
    if (home := Home(options.name)).exists():
        # A new cluster does not need this import.
        from minik8s.cluster.operations.lifecycle import booting  # noqa: PLC0415

        if not options.dry_run:
            _note_changed_environment(home, progress)
        shape = (options.nodes, options.etcd, options.apiservers, options.runtime, options.api_port, options.config)
        is_unchanged = all(value is None for value in shape) and not options.listen and not up_config.upstream(options)
        is_unchanged &= options.registry is None and options.registry_port is None and options.open_registry is None
        booting.prepare(home, progress, options.timeout or None, is_unchanged=is_unchanged, dry_run=options.dry_run)
    if joined_node.has_joined(Home(options.name)) and not up_config.changes_cluster_settings(options):
        return joined_node.up(options, progress)

    deadline = deadline_of(options)
    result = starting.up(up_options(options), progress, file)
    if options.dry_run:
        return 0
    overlaps.report(result.spec, progress)
    local.update_hub(result.home)
    code = 0
    if options.filename:
        try:
            code = apply_and_wait(options, result, progress, deadline)
        except KeyboardInterrupt:
            progress.note(
                f"interrupted: the cluster is up and stays so until: {sudo.command()} down{name_flag(options.name)}"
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
        command = sudo.command()
        if sudo.invoking_user() is not None:
            command = command.replace("sudo ", "sudo -E ", 1)
        progress.note(
            f"the cluster keeps the variables that it was started with, and {', '.join(changes)}; "
            f"to apply this shell's without stopping pods: {command} upgrade --name {home.name}"
        )


def deadline_of(options: ClusterFlags) -> float | None:
    """Return when ``--timeout`` expires on the monotonic clock; None without one."""
    return time.monotonic() + options.timeout if options.timeout else None


def apply_and_wait(options: ClusterFlags, result: Result, progress: Progress, deadline: float | None) -> int:
    """Apply the manifests of ``-f``, wait for their workloads unless ``--no-wait``, and return the exit code."""
    from minik8s.cli.kustomize import apply_arguments  # noqa: PLC0415

    for words in apply_arguments(options.filename):
        if code := run("apply", [*words, "--kubeconfig", str(result.home.own_kubeconfig)], uses_kuberc=False):
            return code
    if not options.no_wait:
        # It brings the diagnosis, which loads while the pods start.
        from minik8s.cli.local import readiness  # noqa: PLC0415

        timeout = None if deadline is None else max(1.0, round(deadline - time.monotonic()))
        return readiness.wait_and_show(options.filename, result, progress, timeout)
    return 0


def _merge_kubeconfig(result: Result, progress: Progress) -> None:
    target = kubeconfig.user_file()
    kubeconfig.merge(target, orjson.loads(result.home.own_kubeconfig.read_bytes()))
    progress.done(f"merged into {target}; its current context is now mk8s-{result.home.name}")


def _verified_ingress_url(result: Result) -> str:
    if not (url := ingress_url(result.spec, result.home)):
        return ""
    parts = urlsplit(url)
    return "" if stranger_at(result.spec, result.home, parts.hostname or "", parts.port or 80) else url


def _print_next_steps(result: Result, *, merged: bool) -> None:
    name = name_flag(result.home.name)
    print()
    print(f"Cluster {result.home.name} is {'up' if result.changed else 'up, as before'}. Next:")
    if not merged or sudo.invoking_user() is not None:  # under sudo it was merged into root's file
        for step in sudo.kubeconfig_steps(result.home.name, result.home.kubeconfig):
            print(f"  {step}")
    print(f"  kubectl get nodes          (or: {sudo.command()} get nodes)")
    if url := _verified_ingress_url(result):
        print(f"  kubectl get ingress        (they answer at {url})")
    print(f"  {sudo.command()} status{name}")
    print(f"  {sudo.command()} down{name}")

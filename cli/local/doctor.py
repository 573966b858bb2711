"""``mk8s doctor``: runs the preflight checks of ``mk8s up`` without starting a cluster, and probes running ones."""

import os
import shlex
import signal
import sys
import textwrap

from minik8s.cli import flags
from minik8s.cli.command import declare_local
from minik8s.cli.flags import Options
from minik8s.cli.local import setup, sudo
from minik8s.cluster import ClusterError
from minik8s.cluster.host import hostchecks, remedies
from minik8s.cluster.host.findings import Finding, Host
from minik8s.cluster.host.firewall import openings
from minik8s.cluster.host.networking import network, rootless
from minik8s.cluster.operations import probe
from minik8s.cluster.operations.health import lockouts
from minik8s.cluster.operations.health.status import status, status_of
from minik8s.cluster.operations.lifecycle import orphans
from minik8s.cluster.planning.options import UpOptions
from minik8s.cluster.providers import placement
from minik8s.cluster.providers.interface import Provider
from minik8s.cluster.providers.registry import provider_of
from minik8s.cluster.state import selection
from minik8s.cluster.state.clone import CLONE_VARIABLE, COMPOSE
from minik8s.cluster.state.home import Home, clusters
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import Rootless, SharedNetwork, best_network
from minik8s.util.host import programs, system
from minik8s.util.linux import xtables
from minik8s.util.linux.privileges import has_root

_LABELS = {probe.Outcome.PASSED: "ok", probe.Outcome.FAILED: "error", probe.Outcome.SKIPPED: "skipped"}
_LABEL_WIDTH = 9


class DoctorOptions(Options):
    runtime: str | None = flags.choice(("native", "docker", "containerd"), "the runtime to check (default: native)")
    container_runtime_endpoint: str = flags.string("as for mk8s up", placeholder="SOCKET")
    strict: bool = flags.boolean("exit with 1 for warnings, too")
    fix: bool = flags.boolean("show the commands that set this machine up, ask, and run them through one sudo")
    apparmor_profile: bool = flags.boolean("print a profile that allows user namespaces (Ubuntu 24.04)")


@declare_local(
    "doctor",
    DoctorOptions,
    "Check which cluster features this machine supports, and print the command that fixes each problem.",
)
def main(options: DoctorOptions) -> int:
    """Print the host checks. Return 1 if ``up`` would refuse, a cluster is broken, or ``--strict`` has warnings."""
    if options.apparmor_profile:
        print(remedies.apparmor_profile(), end="")
        return 0

    try:
        if CLONE_VARIABLE in os.environ:
            if options.fix:
                raise ClusterError("--fix cannot set the machine up from a container: run ./mk8s doctor in the clone")
            return _check_from_admin()
        host = _host(options.runtime, options.container_runtime_endpoint)
        if options.fix:
            return _fix(host)
        results = list(hostchecks.run(host))
    except ClusterError as error:
        print(f"error: {error}", file=sys.stderr)
        return 1
    except BlockingIOError as error:  # a check could not fork
        finding = hostchecks.process_shortage()
        print("error:", "\n".join(finding.lines()) if finding else error, file=sys.stderr)
        return 1
    if not system.LINUX:
        results.insert(0, ("containers", Finding(system.NO_CONTAINERS)))

    for name, finding in results:
        if finding is None:
            print(f"ok       {name}{_detail(name, host)}")
            continue
        print(f"{'error' if finding.fatal else 'warning':9}{name}")
        for line in finding.lines():
            print(f"         {line}")

    if system.LINUX and not network.has_default_route():
        print("note     this machine has no IPv4 default route, so pods and pulls reach only its own networks")
    _print_orphans()
    has_broken_cluster = _check_clusters()

    findings = [finding for _, finding in results if finding]
    if any(finding.commands for finding in findings):
        print("\nto set this machine up: mk8s doctor --fix")
    has_chosen_runtime = options.runtime or options.container_runtime_endpoint
    fatal_checks = {name for name, finding in results if finding and finding.fatal}
    can_fall_back = not has_chosen_runtime and fatal_checks <= {"user namespaces"}
    if can_fall_back and placement.needs_compose(UpOptions()):
        print("\nmk8s up will run the cluster in Docker here; the checks above are for a native cluster")
        return int(has_broken_cluster or options.strict)
    fatal = bool(fatal_checks)
    command = "mk8s up" if system.LINUX else "mk8s up --hollow-nodes 1"
    if fatal:
        print(f"\n{command} will not start a cluster here")
    elif findings:
        print(f"\n{command} will start a cluster here, but:")
        for finding in findings:
            print(f"- {finding.brief or finding.lost or finding.condition}")
    else:
        print(f"\n{command} has all that it needs here")
    if has_broken_cluster:
        print("a cluster that exists does not work: see the errors above")
    return int(fatal or has_broken_cluster or (options.strict and bool(findings)))


def _fix(host: Host) -> int:
    """Offer the commands that set this machine up, and check again. Return 1 if they were needed and did not run."""
    findings = hostchecks.findings(host)
    lacks_namespaces = host.native and isinstance(host.spec.network, SharedNetwork)
    if lacks_namespaces and os.geteuid():  # include what is missing once they are allowed
        spec = host.spec.with_network(Rootless())
        spec.iptables = xtables.installed()
        spec.nftables = not spec.iptables
        findings += hostchecks.findings(host._replace(spec=spec))
    if sudo.invoking_user() is not None:
        setup.say("This checks what root needs. For clusters of your own, run it without sudo.")
    commands = list(dict.fromkeys(command for finding in findings for command in finding.commands))
    if not commands:
        remark = "; mk8s doctor shows what no command can fix here" if findings else ""
        setup.say(f"There is nothing to set up{remark}.")
        return int(any(finding.fatal for finding in findings))
    for line in dict.fromkeys(finding.lines()[0] for finding in findings if finding.commands):
        print(textwrap.fill(line, 100, initial_indent="# ", subsequent_indent="#   "))
    if not setup.offer(commands, sys.stdout):
        return 1
    setup.say("Done. A running cluster gains this after mk8s down and mk8s up. Checking again:\n")
    # In a new process, because an AppArmor profile attaches only when its program is executed.
    arguments = [argument for argument in sys.orig_argv[1:] if argument != "--fix"]
    return programs.run_attached([sys.executable, *arguments]).code


def _check_from_admin() -> int:
    """Check the engine and the cluster of Compose's ``admin`` container, which is all that host checks would see."""
    report = status(COMPOSE)  # raises ClusterError if the engine does not answer
    problems = [f"{row.name}: {row.health}" for row in report.processes if row.health != "ok"]
    problems += [f"{node.name} is not Ready" for node in report.nodes if not node.ready]
    print("ok       Docker engine")
    print(f"{'ok' if report.healthy else 'error':9}cluster {report.cluster}")
    for problem in (*problems, *report.problems):
        print(textwrap.indent(problem, " " * 9))
    for warning in report.warnings:
        print(f"note     {warning}")
    works = report.healthy and _prove(provider_of(Home(COMPOSE)))
    print("\nthe machine was not checked, because this is a container of the cluster")
    return int(not works)


def _check_clusters() -> bool:
    """Check that this user's clusters can write, and probe those that run. Return whether any is broken."""
    homes = {home.name: home for home in clusters()}
    if selection.clone_kubeconfig():
        homes.setdefault(COMPOSE, Home(COMPOSE))
    has_broken_cluster = False
    for name, home in homes.items():
        try:
            provider = provider_of(home)
            problems = lockouts.problems(provider)
            for overlap in provider.advice.network_overlaps():
                print(f"note     cluster {name}: {overlap}")
            if not problems and provider.is_running():
                if not _prove(provider):
                    has_broken_cluster = True
                    problems = status_of(home).problems
                problems += filter(None, [network.outbound_problem(provider.spec)])
        except (ClusterError, OSError) as error:
            print(f"note     cluster {name} was not checked: {error}")
            continue
        for problem in problems:
            has_broken_cluster = True
            print(f"error    cluster {name}")
            print(textwrap.indent(problem, " " * 9))
    return has_broken_cluster


def _print_orphans() -> None:
    """Name what deleted clusters have left. It does not hinder a new one, so it does not count as a warning."""
    for orphan in orphans.find().values():
        home = orphan.home
        pids = sorted({record.pid for _, record in orphan.processes})
        print(f"note     the cluster in {home.path} was deleted without mk8s down")
        print(f"         its processes: {' '.join(map(str, pids)) or 'none'}")
        print(f"         its network namespaces: {' '.join(orphan.namespaces()) or 'none'}")
        print(f"         fix: MK8S_HOME={shlex.quote(str(home.path.parent))} mk8s down --name {home.name}")


def _host(runtime: str | None, endpoint: str) -> Host:
    """Describe the cluster that ``up`` would create on this machine with this runtime, as input for the host checks."""
    if not system.LINUX:
        if runtime or endpoint:
            raise ClusterError(system.NO_CONTAINERS)
        return Host(Spec("doctor", nodes=0).with_network(SharedNetwork()))
    effective_runtime = runtime or ("containerd" if endpoint else "native")
    network_error = network.netns_error()
    if effective_runtime != "docker" and not has_root():
        os.environ["PATH"] = rootless.search_path()
        rootless_error = rootless.probe()
        network_error = f"{network_error}, and {rootless_error}" if rootless_error else ""
    spec = Spec("doctor", runtime=effective_runtime, endpoint=endpoint)
    network.choose_filter_program(spec)
    spec.network = best_network(has_namespaces=not network_error, has_root=has_root())
    return Host(spec, network_error, accept_less=runtime is not None, is_thorough=True)


def _detail(check: str, host: Host) -> str:
    """Return what follows the name of a check that has passed."""
    if check == "iptables" and host.spec.nftables:
        return ": not needed, because the kernel's nftables takes its place"
    tables = openings.active() if check == "firewall" and has_root() else []
    return f": up opens it for the cluster's own ports ({', '.join(tables)}), and down undoes it" if tables else ""


def _prove(provider: Provider) -> bool:
    """Try a running cluster with short-lived pods, print each step as it ends, and return whether none failed."""
    print(f"\ntrying cluster {provider.home.name} with short-lived pods", flush=True)
    handlers = {number: signal.signal(number, signal.default_int_handler) for number in (signal.SIGTERM, signal.SIGHUP)}
    try:
        report = probe.run(provider, on_result=_print_step)
    finally:
        for number, handler in handlers.items():
            signal.signal(number, handler)
    if report.failure:
        print(f"{'skipped':{_LABEL_WIDTH}}any further steps")
    if report.leftover:
        print(f"{'note':{_LABEL_WIDTH}}{report.leftover}")
    return report.failure is None


def _print_step(result: probe.Result) -> None:
    text = textwrap.indent(str(result), " " * _LABEL_WIDTH).lstrip()
    print(f"{_LABELS[result.outcome]:{_LABEL_WIDTH}}{text}", flush=True)

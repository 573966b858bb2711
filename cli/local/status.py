"""``mk8s status``: prints the processes, nodes and machines of a cluster."""

import sys
from typing import Any

import orjson

from minik8s.apimachinery.duration import human
from minik8s.cli import flags
from minik8s.cli.command import declare_local
from minik8s.cli.local import sudo
from minik8s.cli.local.clusterflags import NameOptions
from minik8s.cli.local.reporting import report
from minik8s.cli.util.terminal import columns
from minik8s.cluster.operations.health.status import Status
from minik8s.cluster.operations.health.status import status as collect
from minik8s.cluster.state import selection
from minik8s.cluster.state.clone import COMPOSE
from minik8s.cluster.state.home import Home
from minik8s.util.formats.sizes import megabytes


class StatusOptions(NameOptions):
    output: str | None = flags.choice(("json",), "machine-readable output format", short="o")


@declare_local(
    "status", StatusOptions, "Show every process and node of a cluster. The exit code is 0 only if all are healthy."
)
def status(options: StatusOptions) -> int:
    """Run ``mk8s status``."""
    try:
        name = selection.cluster(options.name)
        if name != COMPOSE and not Home(name).exists():
            sudo.refuse_if_elsewhere(Home(name), options.name, "status")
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
        columns(_process_table(cluster), trim=True)
    if cluster.releases:
        print(f"\ncluster {cluster.cluster} runs minik8s {' and '.join(cluster.releases)}")
    if cluster.nodes or cluster.hollow_nodes:
        print()
        columns(_node_table(cluster), trim=True)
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
        age = human(process.age) if process.pid else "-"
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
    rows: list[list[Any]] = [["NODE", "STATUS", "ADDRESS", "PODS", "VERSION"]]
    for node in cluster.nodes:
        state = "Ready" if node.ready else "NotReady"
        rows.append([node.name, state, node.address, node.pod_cidr or "-", node.version or "-"])
    if cluster.hollow_nodes:
        rows.append([f"{cluster.hollow_nodes} hollow", f"{cluster.hollow_nodes_ready} Ready", "-", "240.0.0.0/8", "-"])
    return rows


def _print_machines(cluster: Status) -> None:
    rows: list[list[Any]] = [["MACHINE", "ROLE", "ADDRESS", "STATUS", "STORE", "NODES"]]
    for machine in cluster.machines:
        members = ",".join(f"{name}={state}" for name, state in machine.members.items())
        status = "Ready" if machine.ready else "NotReady"
        rows.append([machine.name, machine.role, machine.address, status, members or "-", ",".join(machine.nodes)])
    columns(rows, trim=True)
    if (spare := cluster.spare_control_planes) is not None:
        print(f"{spare or 'no'} more control plane{'s' if spare > 1 else ''} may fail")

"""The commands that the services of ``docker-compose.yml`` run besides the components.

node: prepare a node's container, and become its kubelet.
admin: write the kubeconfig, route to the pods, report when they can run, and remove them at the end.
reap: remove the pods and relays once a killed stack has stopped.
wait: wait until a node can run pods.
"""

import argparse
import sys
from ipaddress import IPv4Network
from pathlib import Path


def main(argv: list[str] | None = None) -> int:
    parser = argparse.ArgumentParser(prog="python -m minik8s.cluster.composed", description=__doc__, allow_abbrev=False)
    commands = parser.add_subparsers(dest="command", required=True)
    node_parser = commands.add_parser("node")
    node_parser.add_argument(
        "--pods", required=True, type=Path, help="where the kubelets' root directories are mounted"
    )
    node_parser.add_argument("--name", required=True, help="the node's name")
    node_parser.add_argument("flags", nargs="*", help="the kubelet's flags, after --")
    admin_parser = commands.add_parser("admin")
    admin_parser.add_argument(
        "--kubeconfig",
        required=True,
        type=Path,
        help="the administrator's kubeconfig, with the server address for the host",
    )
    admin_parser.add_argument("--server", required=True, help="the API server's URL from inside this container")
    admin_parser.add_argument("--beside", required=True, type=Path, help="where the Compose file's folder is mounted")
    admin_parser.add_argument(
        "--pods", required=True, type=Path, help="where the kubelets' root directories are mounted"
    )
    admin_parser.add_argument("--nodes", required=True, help="comma-separated names of the nodes to wait for")
    admin_parser.add_argument(
        "--cluster-cidr", type=IPv4Network, help="the pods' range, to which the services get routes"
    )
    admin_parser.add_argument("--ready-file", type=Path, help="a file to create once pods can run")
    reap = commands.add_parser("reap")
    for flag in ("--kubeconfig", "--beside", "--pods"):
        reap.add_argument(flag, required=True, type=Path, help="as for admin")
    reap.add_argument("--project", required=True, help="the Compose project's name")
    reap.add_argument("--network", required=True, help="the name of its network")
    wait = commands.add_parser("wait")
    wait.add_argument("--kubeconfig", required=True)
    wait.add_argument("--node", required=True)
    wait.add_argument("--ready-file", required=True, type=Path, help="a file to create once the node is ready")
    options = parser.parse_args(argv)
    # Five of these commands run during a start, so each imports only its own module.
    if options.command == "node":
        from minik8s.cluster.providers.compose import node  # noqa: PLC0415

        node.run(options)
    elif options.command == "reap":
        from minik8s.cluster.providers.compose import reaper  # noqa: PLC0415

        reaper.run(options)
    elif options.command == "wait":
        from minik8s.cluster.providers.compose import readiness  # noqa: PLC0415

        readiness.run(options)
    else:
        from minik8s.cluster.providers.compose import admin  # noqa: PLC0415

        return admin.run(options)
    return 0


if __name__ == "__main__":
    sys.exit(main())

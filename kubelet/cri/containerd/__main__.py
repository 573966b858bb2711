"""Run a cluster's private containerd, or with ``--purge`` remove a node's containers from it."""

import argparse
import asyncio
import os
import resource
import sys
from pathlib import Path

from minik8s.kubelet.cri.containerd import settings
from minik8s.util.linux.privileges import other_users

_OPEN_FILES = 1 << 20


def main(argv: list[str] | None = None) -> int:
    parser = argparse.ArgumentParser(prog="python -m minik8s.kubelet.cri.containerd", description=__doc__)
    target = parser.add_mutually_exclusive_group(required=True)
    target.add_argument("--home", type=Path, help="where it has its images, containers, socket and configuration")
    target.add_argument("--endpoint", help="with --purge: the socket of another one, which goes on")
    parser.add_argument("--metrics-address", default="", help="where it serves /v1/metrics")
    parser.add_argument("--upstream-kubelet", action="store_true", help="serve one node, whose kubelet is upstream's")
    parser.add_argument("--disable-default-cni", action="store_true", help="call the CNI plugins on that node")
    parser.add_argument("--registry-hosts", default="", help="directory to read instead of /etc/containerd/certs.d")
    parser.add_argument("--root-dir", help="with --purge: the kubelet's --root-dir")
    parser.add_argument(
        "--purge", action="store_true", help="end and remove a node's containers; that of --home has ended"
    )
    options = parser.parse_args(argv)
    if options.purge:
        problems = _purge(options)
        for problem in problems:
            print(f"error: {problem}", file=sys.stderr)
        return 1 if problems else 0
    if options.endpoint:
        parser.error("--endpoint is for --purge")
    paths = settings.ContainerdPaths(options.home.absolute())
    try:
        settings.write(
            paths,
            options.metrics_address,
            rootless=bool(other_users()),
            agent=options.upstream_kubelet,
            hosts=options.registry_hosts,
            own_cni=options.disable_default_cni,
        )
        if options.disable_default_cni:
            from minik8s.kubelet.upstream import launch

            launch.prepare_runtime(paths)
        if other_users():
            from minik8s.kubelet.cri.containerd import rootless

            rootless.prepare()
        hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
        resource.setrlimit(resource.RLIMIT_NOFILE, (min(hard, _OPEN_FILES), hard))  # containers inherit it
        os.execvp("containerd", ["containerd", "--config", str(paths.config)])
    except FileNotFoundError:
        print("error: containerd is not installed (Debian and Ubuntu: apt-get install containerd)", file=sys.stderr)
    except (OSError, ValueError) as error:
        print(f"error: {error}", file=sys.stderr)
    return 1


def _purge(options: argparse.Namespace) -> list[str]:
    if options.endpoint:
        from minik8s.kubelet.cri.remote import purge as remote

        return asyncio.run(remote.purge(options.endpoint, options.root_dir))
    from minik8s.kubelet.cri.containerd import purge as private

    return private.purge(options.root_dir, options.home.absolute())


if __name__ == "__main__":
    sys.exit(main())

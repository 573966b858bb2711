"""Completes the options of ``up`` with what only this machine can tell, so that the spec follows from them alone."""

from dataclasses import replace
from pathlib import Path

from minik8s.cluster import ClusterError
from minik8s.cluster.host import dockerhost
from minik8s.cluster.host.networking import ipv6
from minik8s.cluster.operations.lifecycle import releases
from minik8s.cluster.planning.options import UpOptions
from minik8s.cluster.progress import Progress
from minik8s.cluster.state.spec import Spec
from minik8s.util.host import system


def completed(options: UpOptions, stored: Spec | None, progress: Progress) -> UpOptions:
    """Return the options with a new cluster's runtime and endpoint, and the binaries of ``kubernetes_version``.

    That may need a download. Raises ClusterError for what this machine lacks.
    """
    if stored is None and system.LINUX:
        options = _with_runtime(options)
    if stored is None and options.config.dual and (missing := ipv6.missing()):
        raise ClusterError(f"networking.ipFamily: dual is impossible here: {missing}")
    if options.kubernetes_version is None:
        return options
    binaries = releases.control_plane(options.kubernetes_version, progress, dry_run=options.dry_run)
    return replace(options, upstream=binaries | options.upstream)


def _with_runtime(options: UpOptions) -> UpOptions:
    """Derive the runtime from its endpoint, or Docker's endpoint from the environment, and check the pair."""
    if options.runtime == "docker":
        return replace(options, endpoint=dockerhost.resolve(options.endpoint or "") or None)
    endpoint = options.endpoint
    if not endpoint:
        return options
    if options.runtime and options.runtime != "containerd":
        raise ClusterError(f"--container-runtime-endpoint is for --runtime containerd or docker, not {options.runtime}")
    if not endpoint.startswith("unix:///") or not Path(endpoint.removeprefix("unix://")).is_socket():
        raise ClusterError(f"--container-runtime-endpoint {endpoint}: want unix:// and the path of a socket")
    return replace(options, runtime="containerd")

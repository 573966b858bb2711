"""Decides whether a cluster runs directly on this machine, or under Compose.

Each function returns None for the former, and imports Compose's provider only for the latter.
"""

import contextlib
import os
import shlex
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

from minik8s.cluster import ClusterError
from minik8s.cluster.host import hostchecks, remedies
from minik8s.cluster.planning.options import UpOptions
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers import registry
from minik8s.cluster.state import selection
from minik8s.cluster.state.clone import CLONE_VARIABLE, COMPOSE
from minik8s.cluster.state.home import Home, clusters
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import Compose
from minik8s.util.host import system
from minik8s.util.linux.privileges import has_root

if TYPE_CHECKING:
    from minik8s.cluster.providers.orchestration import Orchestrator, Restore, Volumes

_SUPERVISOR = "supervisor"
_COMPOSE = "compose"
DOCKER_WITHOUT_ROOT = (
    "without root, --runtime docker gives pods no cluster DNS and no ClusterIPs, so their calls to Services would go "
    "to this machine's network, and it keeps their Secret volumes on the disk: "
    "use --provider compose, or sudo, or leave out --runtime docker"
)


def choose(options: UpOptions, stored: Spec | None, progress: Progress) -> Orchestrator | None:
    """Choose as before, as asked, or by where the cluster's pods can run. Raises ClusterError."""
    if options.provider not in (None, _SUPERVISOR, _COMPOSE):
        raise ClusterError(f"--provider {options.provider}: use supervisor or compose")
    if stored and options.provider not in (None, _provider_of(stored)):
        raise ClusterError(
            f"cluster {options.name} was made with --provider {_provider_of(stored)}: choose another --name"
        )
    if not stored and CLONE_VARIABLE in os.environ and not options.parent:
        raise ClusterError("this container is part of a cluster already: apply manifests with mk8s apply -f FILE")
    if stored or options.provider or options.parent or not needs_compose(options):
        return requested(options, stored)
    progress.note("containers cannot run directly on this machine, so the cluster runs in Docker")
    return _compose()


def requested(options: UpOptions, stored: Spec | None) -> Orchestrator | None:
    """Choose as before or as asked, whatever this machine can do."""
    provider = _provider_of(stored) if stored else options.provider
    return _compose() if provider == _COMPOSE else None


def found_in(home: Home) -> Orchestrator | None:
    """Choose by the cluster's files, without its spec, which may be damaged."""
    return _compose() if (home.path / "compose").is_dir() or home.clone else None


def all_homes() -> list[Home]:
    """Return the clusters in ``$MK8S_HOME``, and the running one of this clone's ``docker compose``, by name."""
    names = {home.name for home in clusters()} | ({COMPOSE} if selection.clone_kubeconfig() else set())
    return [Home(name) for name in sorted(names)]


def needs_compose(options: UpOptions) -> bool:
    """Return whether the pods of such a cluster cannot run directly on this machine, but can under Compose."""
    if system.LINUX and (options.runtime or not _lacks_user_namespaces()):
        return False
    return _compose().is_possible(options)


def require_free_name(home: Home) -> None:
    """Raise ClusterError if a new cluster would take the name by which commands find a clone's."""
    if not (clone := home.clone) or CLONE_VARIABLE in os.environ:
        return
    has_cluster = bool(selection.clone_kubeconfig())
    with contextlib.suppress(ClusterError):  # without an engine, the clone has no containers
        has_cluster = has_cluster or bool(registry.provider_of(home).components.states())
    if has_cluster:
        raise ClusterError(
            f"{home.name} is the name of the Compose cluster in {clone}: start that with docker compose up -d, "
            "or choose another --name"
        )


def restore_elsewhere(
    file: Path, header: dict[str, Any], home: Home, progress: Progress, *, replace: bool
) -> Restore | None:
    """Return the restore of a backup with this ``header``, if it belongs in volumes that this process does not have."""
    shape = header.get(_COMPOSE)
    if not shape and not home.exists() and CLONE_VARIABLE in os.environ:
        raise ClusterError(f"{file} is not of a Compose cluster: restore it with ./mk8s on Linux")
    if not shape or selection.TOOLBOX_VARIABLE in os.environ:
        return None
    return _compose().restore(file, shape, home, progress, replace=replace)


def mounted_volumes(home: Home) -> Volumes | None:
    """Return the volumes that make up ``home``, if this process runs beside them."""
    if selection.TOOLBOX_VARIABLE not in os.environ:
        return None
    return _compose().volumes(home)


def refuse_build_in_admin(context: str, tag: str, flags: Sequence[str]) -> None:
    """Raise ClusterError in Compose's ``admin`` container, which has no builder, with the commands that do the same."""
    clone = os.environ.get(CLONE_VARIABLE)
    if not clone:
        return

    def in_clone(path: str) -> str:
        return os.path.relpath(path, clone) if Path(path).absolute().is_relative_to(clone) and path != "-" else path

    words = [
        f"--file={in_clone(flag.removeprefix('--file='))}" if flag.startswith("--file=") else flag for flag in flags
    ]
    lines = [
        "the admin container cannot build a Dockerfile; run these on your machine, in the clone:",
        shlex.join(["docker", "build", "-t", tag, *words, in_clone(context)]),
        shlex.join(["docker", "compose", "exec", "admin", "mk8s", "image", "load", tag, "--restart"]),
    ]
    raise ClusterError("\n  ".join(lines))


def _provider_of(spec: Spec) -> str:
    return _COMPOSE if isinstance(spec.layout, Compose) else _SUPERVISOR


def _compose() -> Orchestrator:
    from minik8s.cluster.providers.compose.orchestrator import ComposeOrchestrator  # noqa: PLC0415

    return ComposeOrchestrator()


def _lacks_user_namespaces() -> bool:
    """Try only where a setting forbids them, since the trial would delay every start."""
    if has_root():
        return False
    is_switched_off = bool(remedies.user_namespace_switches()) and not system.is_in_container()
    return (remedies.apparmor_restricts() or is_switched_off) and bool(hostchecks.unshare_error())

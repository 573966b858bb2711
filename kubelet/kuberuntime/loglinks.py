"""The links in a node's ``/var/log/containers``, from whose names log collectors learn pod, namespace and container.

Upstream: ``kuberuntime/legacy.go``.
"""

import logging
import os
from collections.abc import Iterable
from functools import cache
from pathlib import Path

from minik8s.kubelet.container.labels import POD_NAME, POD_NAMESPACE, container_name
from minik8s.kubelet.criapi import Container, ContainerState
from minik8s.kubelet.layout import PUBLIC_LOGS, Layout

log = logging.getLogger(__name__)

_SUFFIX = ".log"
_MAX_NAME = 255


@cache
def _max_name(directory: Path) -> int:
    """Return the longest file name that a directory takes. An encrypted home allows only 143 bytes."""
    return min(os.pathconf(directory, "PC_NAME_MAX"), _MAX_NAME)


def _name(layout: Layout, container: Container) -> str:
    labels = container.labels
    stem = f"{labels[POD_NAME]}_{labels[POD_NAMESPACE]}_{container_name(container)}-{container.id}"
    return stem[: _max_name(layout.log_links) - len(_SUFFIX)] + _SUFFIX


def add(layout: Layout, container: Container) -> None:
    """Link to a container's log by the path that pods see. As upstream, a failure is only logged."""
    link = layout.log_links / _name(layout, container)
    try:
        link.symlink_to(Path(PUBLIC_LOGS, layout.log_of(container).relative_to(layout.logs.parent)))
    except FileExistsError:
        return
    except OSError as error:
        log.warning("cannot create %s: %s", link, error.strerror)


def remove(layout: Layout, container: Container) -> None:
    (layout.log_links / _name(layout, container)).unlink(missing_ok=True)


def sync(layout: Layout, containers: Iterable[Container]) -> None:
    """Add the links that started containers lack, and remove those of containers that the runtime no longer has."""
    by_link_name = {_name(layout, container): container for container in containers}
    present = set(os.listdir(layout.log_links))
    for name in by_link_name.keys() - present:
        if by_link_name[name].state is not ContainerState.CREATED:
            add(layout, by_link_name[name])
    for name in present - by_link_name.keys():
        link = layout.log_links / name
        if link.is_symlink() and link.readlink().is_relative_to(f"{PUBLIC_LOGS}/pods"):
            link.unlink(missing_ok=True)

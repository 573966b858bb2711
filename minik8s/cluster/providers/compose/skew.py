"""Finds our programs in a container that may still have the image of 0.7.0, where some had other names.

The container is asked, because an image's name is the user's choice, and ``source.yml`` mounts other code over it.
"""

from typing import Protocol

PROBE = "minik8s.cluster.providers.probe"
PURGE = "minik8s.kubelet.containerized"
#: The module in each component's package that checks its flags.
VALIDATE = "validate"
# stored by <= 0.7.0
_IN_PREVIOUS_IMAGE = {
    PROBE: "minik8s.cluster.providers._probe",
    PURGE: "minik8s.kubelet._containerized",
    VALIDATE: "_validate",
}
_IS_PREVIOUS = f"import importlib.util; print(importlib.util.find_spec({PROBE!r}) is None)"


class Execute(Protocol):
    def __call__(self, *command: str) -> bytes:
        """Run a command in the container, and return its standard output."""


def programs(execute: Execute) -> dict[str, str]:
    """Return the name that each of the modules above has in a container."""
    is_previous = execute("python", "-c", _IS_PREVIOUS).strip() == b"True"
    return {name: former if is_previous else name for name, former in _IN_PREVIOUS_IMAGE.items()}

"""Defines the errors of starting a container, which its status shows as ``waiting.reason`` and ``waiting.message``."""

from dataclasses import dataclass
from typing import override

CREATE_CONFIG = "CreateContainerConfigError"
CREATE = "CreateContainerError"
RUN = "RunContainerError"
CRASH_LOOP = "CrashLoopBackOff"
POST_START = "PostStartHookError"
DEVICE_UNAVAILABLE = "DeviceUnavailable"  # upstream fails the pod instead
IMAGE_PULL = "ErrImagePull"
IMAGE_PULL_BACKOFF = "ImagePullBackOff"
IMAGE_NEVER_PULL = "ErrImageNeverPull"
INVALID_IMAGE_NAME = "InvalidImageName"
IMAGE_INSPECT = "ImageInspectError"


@dataclass
class ContainerFailure(Exception):
    """A step of starting a container failed. ``retry_in`` is the number of seconds until the next attempt."""

    reason: str
    message: str
    retry_in: float = 10.0

    @override
    def __str__(self) -> str:
        return self.message


def config_error(message: str) -> ContainerFailure:
    return ContainerFailure(CREATE_CONFIG, message)


@dataclass(slots=True)
class Failure:
    """A container's last start failure. It is not retried before ``until``, a monotonic time."""

    reason: str
    message: str
    until: float

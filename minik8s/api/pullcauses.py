"""Why a pull failed. The kubelet annotates its event with this, because a container's status has only a message."""

from enum import StrEnum

CAUSE_ANNOTATION = "minik8s.io/pull-failure"
#: "true" if the node has an image of the name that it failed to pull.
PRESENT_ANNOTATION = "minik8s.io/image-present"


class PullCause(StrEnum):
    NO_PLATFORM = "NoPlatform"
    RATE_LIMITED = "RateLimited"
    NO_SPACE = "NoSpace"
    UNTRUSTED = "Untrusted"
    UNREACHABLE = "Unreachable"
    DENIED = "Denied"
    NOT_FOUND = "NotFound"
    #: An answer that implies none of the others, whatever its text says.
    OTHER = "Other"

"""The advice for an image that cannot be pulled. It follows the cause with which our kubelet annotates its event.

Docker, containerd and upstream's kubelet give only a message, and an event may be lost. The message is then classified.
"""

import re
import shlex

from minik8s.api.pullcauses import CAUSE_ANNOTATION, PRESENT_ANNOTATION, PullCause
from minik8s.diagnosis.facts.containers import Container
from minik8s.diagnosis.model import Ref

#: Our kubelet appends this to the error of a pull.
_IS_PRESENT = "this node has an image of that name"
_MESSAGES = {
    PullCause.NO_PLATFORM: "no match for platform|no matching manifest",
    PullCause.RATE_LIMITED: "toomanyrequests|rate limit",
    PullCause.NO_SPACE: "no space left",
    PullCause.UNTRUSTED: "x509|certificate verify|verify certificate|response to HTTPS",
    PullCause.UNREACHABLE: "failed to do request|dial tcp|proxyconnect|no such host|i/o timeout|Timeout exceeded",
    PullCause.DENIED: r"(?<!permission )denied|unauthorized|forbidden|authoriz|\b40[13]\b",
    PullCause.NOT_FOUND: r"(?<!file )not found|manifest.unknown|name.unknown|\b404\b",
}
#: The advice, and whether an image of the user's own would avoid the error.
_ADVICE: dict[str, tuple[str, bool]] = {
    PullCause.NO_PLATFORM: ("Build or choose an image for the node's CPU architecture.", False),
    PullCause.RATE_LIMITED: ("The registry limits pulls: log in with imagePullSecrets, or use a mirror.", False),
    PullCause.NO_SPACE: ("Free disk space on the node.", False),
    PullCause.UNTRUSTED: ("Make the nodes trust the registry.", True),
    PullCause.UNREACHABLE: (
        "The node does not reach the registry: check its address, and the node's network and proxy.",
        True,
    ),
    PullCause.DENIED: (
        "The registry refuses: either the image's name is wrong, or it is private and needs valid imagePullSecrets.",
        True,
    ),
    PullCause.NOT_FOUND: ("The registry has no such image: check its name and tag.", True),
}
_UNKNOWN = ("Why the pull fails is unknown, beyond the kubelet's message.", True)


def _recorded(it: Container) -> dict[str, str]:
    """Return the annotations of the event about the error that the container waits with, and not an earlier one."""
    for event in reversed(it.events):
        annotations = event["metadata"].get("annotations") or {}
        _, _, error = event.get("message", "").partition('": ')
        if CAUSE_ANNOTATION in annotations and error in it.waiting.get("message", ""):
            return annotations
    return {}


def _cause(it: Container, error: str) -> str:
    matches = (cause for cause, pattern in _MESSAGES.items() if re.search(pattern, error, re.IGNORECASE))
    return _recorded(it).get(CAUSE_ANNOTATION) or next(matches, PullCause.OTHER)


def is_beyond_credentials(it: Container, error: str) -> bool:
    """Return whether a pull failed for a cause that no credential changes."""
    return _cause(it, error) in (PullCause.UNREACHABLE, PullCause.UNTRUSTED, PullCause.NO_SPACE, PullCause.NO_PLATFORM)


def how_to_provide(it: Container) -> str:
    """Say how an image of the user's gets to the container's node."""
    node = it.facts.get(Ref("Node", it.obj["spec"].get("nodeName", ""))) or {}
    runtime = ((node.get("status") or {}).get("nodeInfo") or {}).get("containerRuntimeVersion", "")
    if runtime.startswith("docker://"):
        return "build it with exactly this name in the Docker engine that the nodes use"
    return f"load it on a control plane: mk8s image load {shlex.quote(it.spec.get('image', 'IMAGE'))}"


def pull_remedy(it: Container, error: str) -> str:
    """Return the advice for the error of a pull."""
    if _recorded(it).get(PRESENT_ANNOTATION, _IS_PRESENT in error):
        return (
            "The node has the image, but imagePullPolicy is Always, the default for the tag latest. "
            "Set imagePullPolicy: IfNotPresent, or give the image another tag."
        )
    advice, may_be_own = _ADVICE.get(_cause(it, error), _UNKNOWN)
    if not may_be_own:
        return advice
    policy = "set imagePullPolicy: IfNotPresent, and " if it.spec.get("imagePullPolicy") == "Always" else ""
    return f"{advice} If the image is your own, {policy}{how_to_provide(it)}"

"""The advice for an image that cannot be pulled. A runtime gives its reason only as text."""

import re
import shlex

from minik8s.diagnosis._facts.containers import Container
from minik8s.diagnosis.model import Ref

#: Our kubelet appends this to the error of a pull.
_IS_PRESENT = "this node has an image of that name"
_UNREACHABLE = "failed to do request|dial tcp|proxyconnect|no such host|i/o timeout|Timeout exceeded"
#: A pattern in the error -> advice, and whether an image of the user's own would avoid the error.
_CAUSES = {
    "no match for platform|no matching manifest": ("Build or choose an image for the node's CPU architecture.", False),
    "toomanyrequests|rate limit": ("The registry limits pulls: log in with imagePullSecrets, or use a mirror.", False),
    "no space left": ("Free disk space on the node.", False),
    "x509|certificate verify|response to HTTPS": ("Make the nodes trust the registry.", True),
    _UNREACHABLE: ("The node does not reach the registry: check its address, and the node's network and proxy.", True),
    r"denied|unauthorized|forbidden|authoriz|\b40[13]\b": (
        "The registry refuses: either the image's name is wrong, or it is private and needs valid imagePullSecrets.",
        True,
    ),
    r"not found|manifest.unknown|name.unknown|\b404\b": (
        "The registry has no such image: check its name and tag.",
        True,
    ),
}
_UNKNOWN = ("Why the pull fails is unknown, beyond the kubelet's message.", True)


def never_asked_registry(error: str) -> bool:
    """Return whether a pull failed before the registry could look at any credential."""
    return bool(re.search(_UNREACHABLE, error, re.IGNORECASE))


def how_to_provide(it: Container) -> str:
    """Say how an image of the user's gets to the container's node."""
    node = it.facts.get(Ref("Node", it.obj["spec"].get("nodeName", ""))) or {}
    runtime = ((node.get("status") or {}).get("nodeInfo") or {}).get("containerRuntimeVersion", "")
    if runtime.startswith("docker://"):
        return "build it with exactly this name in the Docker engine that the nodes use"
    return f"load it on a control plane: mk8s image load {shlex.quote(it.spec.get('image', 'IMAGE'))}"


def pull_remedy(it: Container, error: str) -> str:
    """Return the advice for the error of a pull."""
    if _IS_PRESENT in error:
        return (
            "The node has the image, but imagePullPolicy is Always, the default for the tag latest. "
            "Set imagePullPolicy: IfNotPresent, or give the image another tag."
        )
    matches = (cause for pattern, cause in _CAUSES.items() if re.search(pattern, error, re.IGNORECASE))
    advice, may_be_own = next(matches, _UNKNOWN)
    if not may_be_own:
        return advice
    policy = "set imagePullPolicy: IfNotPresent, and " if it.spec.get("imagePullPolicy") == "Always" else ""
    return f"{advice} If the image is your own, {policy}{how_to_provide(it)}"

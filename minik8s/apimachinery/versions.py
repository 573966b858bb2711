"""Order API versions by Kubernetes' priority: ``v2, v1, v1beta2, v1beta1, v1alpha1``, then other names."""

import re

_STAGE_RANKS = {None: 0, "beta": 1, "alpha": 2}
#: Names of any other form come last, in alphabetical order.
_OTHER_RANK = 3
_VERSION = re.compile(r"v([1-9][0-9]{0,17})(?:(alpha|beta)([1-9][0-9]{0,17}))?")


def rank(version: str) -> tuple[int, int, int, str]:
    """Return the sort key of an API version; the preferred version sorts first."""
    match = _VERSION.fullmatch(version)
    if match is None:
        return _OTHER_RANK, 0, 0, version
    major, stage, minor = match.groups()
    return _STAGE_RANKS[stage], -int(major), -int(minor or 0), ""

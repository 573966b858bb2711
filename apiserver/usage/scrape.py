"""Parses the ``/metrics/resource`` output of our kubelet or upstream's, treating it as untrusted."""

import re
from typing import NamedTuple

#: Matches upstream's labels in upstream's order. The length of numbers is bounded to keep parsing cheap.
_CONTAINER = re.compile(
    rb'^container_(cpu_usage_seconds_total|memory_working_set_bytes|start_time_seconds)\{container="([\w.-]{1,253})",'
    rb'namespace="([\w.-]{1,253})",pod="([\w.-]{1,253})"\} ((?:e-|[\d.e+]){1,40})(?: (\d{1,19}))?$',
    re.MULTILINE,
)
_NODE = re.compile(
    rb"^node_(cpu_usage_seconds_total|memory_working_set_bytes) ((?:e-|[\d.e+]){1,40})(?: (\d{1,19}))?$", re.MULTILINE
)
_FIELDS = {b"cpu_usage_seconds_total": "cpu", b"memory_working_set_bytes": "memory", b"start_time_seconds": "started"}
_MAX_VALUE = 1e18
type Key = tuple[str, str]  # namespace and name


class Sample(NamedTuple):
    """One resource usage sample of a node or container. A field is 0 if the kubelet did not report it.

    - ``at``: when the sample was taken, in seconds since the epoch.
    - ``cpu``: cumulative CPU time, in seconds.
    - ``memory``: the working set, in bytes.
    - ``started``: when the container started, in seconds since the epoch.
    """

    at: float = 0.0
    cpu: float = 0.0
    memory: float = 0.0
    started: float = 0.0


class Scrape(NamedTuple):
    node: Sample
    pods: dict[Key, dict[str, Sample]]  # by container


def read(text: bytes, now: float) -> Scrape:
    """Parse a kubelet's resource metrics, using ``now`` for samples without a timestamp. Raise ValueError for
    impossible values.
    """
    node = Sample()
    pods = dict[Key, dict[str, Sample]]()
    for name, value, millis in _NODE.findall(text):
        node = _with_metric(node, name, value, millis, now)
    for name, container, namespace, pod, value, millis in _CONTAINER.findall(text):
        containers = pods.setdefault((namespace.decode(), pod.decode()), {})
        containers[container.decode()] = _with_metric(
            containers.get(container.decode(), Sample()), name, value, millis, now
        )
    return Scrape(node, pods)


def _with_metric(sample: Sample, name: bytes, value: bytes, millis: bytes, now: float) -> Sample:
    """Return the sample with one more metric set. The CPU metric also gives the sample its time."""
    amount = float(value)
    if not amount < _MAX_VALUE:
        raise ValueError(f"{value.decode()} is out of range")
    sample = sample._replace(**{_FIELDS[name]: amount})
    if name != b"cpu_usage_seconds_total":
        return sample
    return sample._replace(at=int(millis) / 1000 if millis else now)

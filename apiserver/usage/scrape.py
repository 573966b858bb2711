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
_MOST = 1e18
Key = tuple[str, str]  # namespace and name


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
    for name, value, at in _NODE.findall(text):
        node = _with(node, name, value, at, now)
    for name, container, namespace, pod, value, at in _CONTAINER.findall(text):
        containers = pods.setdefault((namespace.decode(), pod.decode()), {})
        containers[container.decode()] = _with(containers.get(container.decode(), Sample()), name, value, at, now)
    return Scrape(node, pods)


def _with(sample: Sample, name: bytes, value: bytes, at: bytes, now: float) -> Sample:
    amount = float(value)
    if not amount < _MOST:
        raise ValueError(f"{value.decode()} is out of range")
    sample = sample._replace(**{_FIELDS[name]: amount})
    return sample._replace(at=int(at) / 1000 if at else now) if name == b"cpu_usage_seconds_total" else sample

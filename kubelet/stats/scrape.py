"""Collects the samples of one scrape, and renders them in Prometheus's text format."""

from collections.abc import Iterable
from typing import NamedTuple, override

from prometheus_client import Metric, generate_latest
from prometheus_client.registry import Collector


class Family(NamedTuple):
    """A metric family: its name, its type (``counter``, ``gauge`` or ``histogram``) and its help text."""

    name: str
    type: str
    help: str


class Scrape(Collector):
    """The samples of one scrape. ``stability`` precedes each help text. Families without samples are left out."""

    def __init__(self, stability: str = "") -> None:
        self._stability = stability
        self._metrics: dict[Family, Metric] = {}

    def add(
        self, family: Family, labels: dict[str, str], value: float, at: int | None = None, suffix: str = ""
    ) -> None:
        """Add a sample taken at ``at``, in nanoseconds since the epoch. A histogram's samples have a ``suffix``."""
        if family not in self._metrics:
            name = family.name.removesuffix("_total") if family.type == "counter" else family.name
            self._metrics[family] = Metric(name, self._stability + family.help, family.type)
        # The library truncates to milliseconds; the half keeps float rounding from losing one.
        seconds = None if at is None else (at // 1_000_000 + 0.5) / 1000
        self._metrics[family].add_sample(family.name + suffix, labels, value, seconds)

    @override
    def collect(self) -> Iterable[Metric]:
        """Return the families in order of their names."""
        return [self._metrics[family] for family in sorted(self._metrics)]

    def render(self) -> str:
        """Return the text of the scrape."""
        return generate_latest(self).decode()

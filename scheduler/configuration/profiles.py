"""Builds each profile's plugins: upstream's defaults, modified by the configuration."""

from collections.abc import Mapping, Sequence
from typing import Any

from minik8s.scheduler.configuration.arguments import (
    FitArguments,
    InterPodAffinityArguments,
    NodeAffinityArguments,
    SpreadArguments,
)
from minik8s.scheduler.configuration.fit import ConfiguredFit
from minik8s.scheduler.configuration.schema import Configuration, Plugins, Profile
from minik8s.scheduler.event import ClusterEvent
from minik8s.scheduler.framework import ClusterView, NodeFilter, NodeScore, Plugin, Rejection
from minik8s.scheduler.node import NodeInfo
from minik8s.scheduler.plugins import VOLUME_PLUGINS, default_plugins
from minik8s.scheduler.plugins.dynamic_resources import DynamicResources
from minik8s.scheduler.plugins.interpod_affinity import InterPodAffinity
from minik8s.scheduler.plugins.node_affinity import NodeAffinity
from minik8s.scheduler.plugins.resources_fit import NodeResourcesFit
from minik8s.scheduler.plugins.topology_spread import DefaultSelectors, PodTopologySpread
from minik8s.scheduler.pod import PodInfo
from minik8s.scheduler.volumes import Storage

#: Plugins that are built into the scheduler: a profile may name them but not disable them.
_ALWAYS = frozenset(("SchedulingGates", "PrioritySort", "DefaultPreemption", "DefaultBinder"))
_PLUGINS: dict[str, type[Plugin]] = {plugin.name: type(plugin) for plugin in default_plugins()} | {
    plugin.name: plugin for plugin in (*VOLUME_PLUGINS, DynamicResources)
}
#: The configurable extension points, each with its Pre phase. Upstream's others cannot be changed here.
_POINTS = {"filter": "preFilter", "score": "preScore"}


def profiles(
    configuration: Configuration, selectors: DefaultSelectors, storage: Storage, devices: DynamicResources
) -> dict[str, list[Plugin]]:
    """Return each profile's plugins by scheduler name. The arguments are as for
    :func:`~scheduler.plugins.default_plugins`.
    """
    managed = [resource for extender in configuration.extenders for resource in extender.managedResources]
    ignored = [resource.name for resource in managed if resource.ignoredByScheduler]
    return {
        p.schedulerName: _plugins(p, ignored, selectors, default_plugins(selectors, storage=storage, devices=devices))
        for p in configuration.profiles
    }


def _plugins(
    profile: Profile, ignored: Sequence[str], selectors: DefaultSelectors, defaults: Sequence[Plugin]
) -> list[Plugin]:
    """Build one profile's plugins. ``ignored`` are the resources that extenders manage."""
    enabled = enabled_plugins(profile)
    found = []
    for plugin in defaults:
        does = [point for point in _POINTS if _extends(plugin.name, point)]
        left = [point for point in does if plugin.name in enabled[point]]
        if not left:
            continue
        if isinstance(plugin, NodeResourcesFit) and (profile.arguments(plugin.name) or ignored):
            configured: Plugin = ConfiguredFit(profile.arguments(plugin.name) or FitArguments(), ignored)
        else:
            configured = _configured(plugin, profile.arguments(plugin.name), selectors)
        configured.weight = enabled["score"].get(plugin.name) or plugin.weight
        found.append(configured if left == does else _Part(configured, filters="filter" in left))
    return found


def _configured(plugin: Plugin, given: Any, selectors: DefaultSelectors) -> Plugin:
    if isinstance(given, SpreadArguments) and given.defaultingType == "List":
        return PodTopologySpread(selectors, [one.model_dump() for one in given.defaultConstraints])
    if isinstance(given, InterPodAffinityArguments):
        return InterPodAffinity(given.hardPodAffinityWeight, alone=given.ignorePreferredTermsOfExistingPods)
    if isinstance(given, NodeAffinityArguments) and given.addedAffinity is not None:
        return NodeAffinity(given.addedAffinity.model_dump(exclude_none=True))
    return plugin


def enabled_plugins(profile: Profile) -> dict[str, dict[str, int]]:
    """Return the enabled plugins' weights (0 for the default) by extension point and name. Raises ValueError for an
    unsupported profile.
    """
    _check_names(profile)
    return {point: _enabled(profile, point, before) for point, before in _POINTS.items()}


def _check_names(profile: Profile) -> None:
    for point in Plugins.model_fields:
        chosen = getattr(profile.plugins, point)
        for plugin in chosen.enabled + chosen.disabled:
            if plugin.name not in _PLUGINS and plugin.name not in _ALWAYS and plugin.name != "*":
                raise ValueError(f"profile {profile.schedulerName}: {point}: there is no plugin {plugin.name}")
        if fixed := _ALWAYS & {plugin.name for plugin in chosen.disabled}:
            raise ValueError(f"profile {profile.schedulerName}: {point}: {min(fixed)} cannot be disabled")


def _enabled(profile: Profile, point: str, before: str) -> dict[str, int]:
    def able(names: Mapping[str, int]) -> dict[str, int]:
        return {name: weight for name, weight in names.items() if _extends(name, point)}

    plugins = profile.plugins
    everywhere = plugins.multiPoint.applied_to(dict.fromkeys(_PLUGINS, 0))
    here: dict[str, int] = getattr(plugins, point).applied_to(able(everywhere))
    where = f"profile {profile.schedulerName}: {point}"
    if wrong := sorted(here.keys() - able(here).keys()):
        raise ValueError(f"{where}: {wrong[0]} does not extend this point")
    if parted := sorted(here.keys() - getattr(plugins, before).applied_to(here).keys()):
        raise ValueError(f"{where}: {parted[0]} is disabled at {before} alone: disable it here, too")
    return here


def _extends(name: str, point: str) -> bool:
    plugin = _PLUGINS.get(name)
    return plugin is not None and any(
        getattr(plugin, method) is not getattr(Plugin, method)
        for method in (("filter", "narrow") if point == "filter" else ("score",))
    )


class _Part(Plugin):
    """Wraps a plugin so that it only filters, or only scores."""

    def __init__(self, whole: Plugin, *, filters: bool) -> None:
        self._whole = whole
        self._filters = filters
        self.name = whole.name
        self.local = whole.local
        self.weight = whole.weight
        self.events = whole.events
        self.normalize = whole.normalize

    def narrow(self, pod: PodInfo) -> set[str] | Rejection | None:
        return self._whole.narrow(pod) if self._filters else None

    def filter(self, pod: PodInfo, cluster: ClusterView) -> NodeFilter | None:
        return self._whole.filter(pod, cluster) if self._filters else None

    def score(self, pod: PodInfo, cluster: ClusterView, feasible: Sequence[NodeInfo]) -> NodeScore | None:
        return self._whole.score(pod, cluster, feasible) if not self._filters else None

    def hint(self, event: ClusterEvent, pod: PodInfo, old: Any, new: Any) -> bool:
        return self._whole.hint(event, pod, old, new)


class _OfProfiles(Plugin):
    """Forwards the queue's hint calls for one plugin name to the instance in the pod's profile."""

    def __init__(self, name: str, plugins: Mapping[str, Plugin]) -> None:
        self.name = name
        self._plugins = plugins
        for plugin in plugins.values():
            self.events |= plugin.events

    def hint(self, event: ClusterEvent, pod: PodInfo, old: Any, new: Any) -> bool:
        plugin = self._plugins.get(pod.scheduler_name)
        return plugin is None or plugin.hint(event, pod, old, new)


def merge_for_queue(profiles: Mapping[str, Sequence[Plugin]]) -> list[Plugin]:
    """Return one plugin per plugin name in any profile, for the scheduling queue that all profiles share. Each forwards
    a queueing hint call to the plugin of that name in the pod's own profile.
    """
    named: dict[str, dict[str, Plugin]] = {}
    for scheduler, plugins in profiles.items():
        for plugin in plugins:
            named.setdefault(plugin.name, {})[scheduler] = plugin
    return [_OfProfiles(name, plugins) for name, plugins in named.items()]

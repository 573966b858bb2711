"""Builds each profile's plugins: upstream's defaults, modified by the configuration."""

from collections.abc import Mapping, Sequence
from typing import Any, override

from minik8s.scheduler.configuration.arguments import (
    FitArguments,
    InterPodAffinityArguments,
    NodeAffinityArguments,
    SpreadArguments,
)
from minik8s.scheduler.configuration.fit import ConfiguredFit
from minik8s.scheduler.configuration.schema import Configuration, Plugins, Profile
from minik8s.scheduler.framework.event import ClusterEvent
from minik8s.scheduler.framework.interface import ClusterView, NodeFilter, NodeScore, Plugin, Rejection
from minik8s.scheduler.framework.node import NodeInfo
from minik8s.scheduler.framework.pod import PodInfo
from minik8s.scheduler.plugins import VOLUME_PLUGINS, default_plugins
from minik8s.scheduler.plugins.dynamic_resources import DynamicResources
from minik8s.scheduler.plugins.interpod_affinity import InterPodAffinity
from minik8s.scheduler.plugins.node_affinity import NodeAffinity
from minik8s.scheduler.plugins.resources_fit import NodeResourcesFit
from minik8s.scheduler.plugins.topology_spread import DefaultSelectors, PodTopologySpread
from minik8s.scheduler.volumes import Storage

#: Plugins that are built into the scheduler: a profile may name them but not disable them.
_BUILT_IN = frozenset(("SchedulingGates", "PrioritySort", "DefaultPreemption", "DefaultBinder"))
_PLUGINS: dict[str, type[Plugin]] = {plugin.name: type(plugin) for plugin in default_plugins()} | {
    plugin.name: plugin for plugin in (*VOLUME_PLUGINS, DynamicResources)
}
#: The configurable extension points, each with its Pre phase. Upstream's others cannot be changed here.
_EXTENSION_POINTS = {"filter": "preFilter", "score": "preScore"}


def profiles(
    configuration: Configuration, selectors: DefaultSelectors, storage: Storage, devices: DynamicResources
) -> dict[str, list[Plugin]]:
    """Return each profile's plugins by scheduler name. The arguments are as for
    :func:`~scheduler.plugins.default_plugins`.
    """
    managed = [resource for extender in configuration.extenders for resource in extender.managedResources]
    ignored = [resource.name for resource in managed if resource.ignoredByScheduler]
    return {
        profile.schedulerName: _plugins(
            profile, ignored, selectors, default_plugins(selectors, storage=storage, devices=devices)
        )
        for profile in configuration.profiles
    }


def _plugins(
    profile: Profile, ignored: Sequence[str], selectors: DefaultSelectors, defaults: Sequence[Plugin]
) -> list[Plugin]:
    """Build one profile's plugins. ``ignored`` are the resources that extenders manage."""
    enabled = enabled_plugins(profile)
    plugins = []
    for plugin in defaults:
        supported = [point for point in _EXTENSION_POINTS if _extends(plugin.name, point)]
        active = [point for point in supported if plugin.name in enabled[point]]
        if not active:
            continue
        if isinstance(plugin, NodeResourcesFit) and (profile.arguments(plugin.name) or ignored):
            configured: Plugin = ConfiguredFit(profile.arguments(plugin.name) or FitArguments(), ignored)
        else:
            configured = _configured(plugin, profile.arguments(plugin.name), selectors)
        configured.weight = enabled["score"].get(plugin.name) or plugin.weight
        plugins.append(
            configured if active == supported else _SinglePointPlugin(configured, filters="filter" in active)
        )
    return plugins


def _configured(plugin: Plugin, arguments: Any, selectors: DefaultSelectors) -> Plugin:
    """Return the plugin rebuilt with its arguments, or unchanged if they ask for nothing special."""
    if isinstance(arguments, SpreadArguments) and arguments.defaultingType == "List":
        return PodTopologySpread(selectors, [constraint.model_dump() for constraint in arguments.defaultConstraints])
    if isinstance(arguments, InterPodAffinityArguments):
        return InterPodAffinity(arguments.hardPodAffinityWeight, alone=arguments.ignorePreferredTermsOfExistingPods)
    if isinstance(arguments, NodeAffinityArguments) and arguments.addedAffinity is not None:
        return NodeAffinity(arguments.addedAffinity.model_dump(exclude_none=True))
    return plugin


def enabled_plugins(profile: Profile) -> dict[str, dict[str, int]]:
    """Return the enabled plugins' weights (0 for the default) by extension point and name. Raises ValueError for an
    unsupported profile.
    """
    _check_names(profile)
    return {point: _enabled_at(profile, point, pre_phase) for point, pre_phase in _EXTENSION_POINTS.items()}


def _check_names(profile: Profile) -> None:
    for point in Plugins.model_fields:
        plugin_set = getattr(profile.plugins, point)
        for plugin in plugin_set.enabled + plugin_set.disabled:
            if plugin.name not in _PLUGINS and plugin.name not in _BUILT_IN and plugin.name != "*":
                raise ValueError(f"profile {profile.schedulerName}: {point}: there is no plugin {plugin.name}")
        if fixed := _BUILT_IN & {plugin.name for plugin in plugin_set.disabled}:
            raise ValueError(f"profile {profile.schedulerName}: {point}: {min(fixed)} cannot be disabled")


def _enabled_at(profile: Profile, point: str, pre_phase: str) -> dict[str, int]:
    """Return the weights of the plugins enabled at one extension point. Raises ValueError for an invalid choice."""

    def applicable(names: Mapping[str, int]) -> dict[str, int]:
        return {name: weight for name, weight in names.items() if _extends(name, point)}

    plugins = profile.plugins
    multi_point = plugins.multiPoint.applied_to(dict.fromkeys(_PLUGINS, 0))
    enabled: dict[str, int] = getattr(plugins, point).applied_to(applicable(multi_point))
    error_prefix = f"profile {profile.schedulerName}: {point}"
    if unsupported := sorted(enabled.keys() - applicable(enabled).keys()):
        raise ValueError(f"{error_prefix}: {unsupported[0]} does not extend this point")
    if half_disabled := sorted(enabled.keys() - getattr(plugins, pre_phase).applied_to(enabled).keys()):
        raise ValueError(f"{error_prefix}: {half_disabled[0]} is disabled at {pre_phase} alone: disable it here, too")
    return enabled


def _extends(name: str, point: str) -> bool:
    """Return whether the named plugin implements the extension point."""
    plugin = _PLUGINS.get(name)
    if plugin is None:
        return False
    methods = ("filter", "narrow") if point == "filter" else ("score",)
    return any(getattr(plugin, method) is not getattr(Plugin, method) for method in methods)


class _SinglePointPlugin(Plugin):
    """Wraps a plugin so that it only filters, or only scores."""

    def __init__(self, plugin: Plugin, *, filters: bool) -> None:
        self._plugin = plugin
        self._filters = filters
        self.name = plugin.name
        self.local = plugin.local
        self.weight = plugin.weight
        self.events = plugin.events
        self.normalize = plugin.normalize

    @override
    def narrow(self, pod: PodInfo) -> set[str] | Rejection | None:
        return self._plugin.narrow(pod) if self._filters else None

    @override
    def filter(self, pod: PodInfo, cluster: ClusterView) -> NodeFilter | None:
        return self._plugin.filter(pod, cluster) if self._filters else None

    @override
    def score(self, pod: PodInfo, cluster: ClusterView, feasible: Sequence[NodeInfo]) -> NodeScore | None:
        return self._plugin.score(pod, cluster, feasible) if not self._filters else None

    @override
    def hint(self, event: ClusterEvent, pod: PodInfo, old: Any, new: Any) -> bool:
        return self._plugin.hint(event, pod, old, new)


class _HintRouter(Plugin):
    """Forwards the queue's hint calls for one plugin name to the instance in the pod's profile."""

    def __init__(self, name: str, plugins: Mapping[str, Plugin]) -> None:
        self.name = name
        self._plugins = plugins
        self.events = ClusterEvent(0)
        for plugin in plugins.values():
            self.events |= plugin.events

    @override
    def hint(self, event: ClusterEvent, pod: PodInfo, old: Any, new: Any) -> bool:
        plugin = self._plugins.get(pod.scheduler_name)
        return plugin is None or plugin.hint(event, pod, old, new)


def merge_for_queue(profiles: Mapping[str, Sequence[Plugin]]) -> list[Plugin]:
    """Return one plugin per plugin name in any profile, for the scheduling queue that all profiles share. Each forwards
    a queueing hint call to the plugin of that name in the pod's own profile.
    """
    by_name: dict[str, dict[str, Plugin]] = {}
    for scheduler, plugins in profiles.items():
        for plugin in plugins:
            by_name.setdefault(plugin.name, {})[scheduler] = plugin
    return [_HintRouter(name, plugins) for name, plugins in by_name.items()]

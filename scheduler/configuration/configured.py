"""Builds the scheduler's profiles and extenders from a KubeSchedulerConfiguration."""

from minik8s.kubeclient import Client
from minik8s.scheduler.configuration.extenders import ExtendedWriter, Extenders
from minik8s.scheduler.configuration.profiles import merge_for_queue, profiles
from minik8s.scheduler.configuration.schema import Configuration
from minik8s.scheduler.plugins.dynamic_resources import DynamicResources
from minik8s.scheduler.plugins.topology_spread import DefaultSelectors
from minik8s.scheduler.setup import Setup
from minik8s.scheduler.volumes import Storage


def configured(
    configuration: Configuration,
    client: Client,
    name: str,
    selectors: DefaultSelectors,
    storage: Storage,
    devices: DynamicResources,
) -> Setup:
    """Build the scheduler setup for a configuration. ``name`` is the scheduler name used in preemption messages."""
    extenders = Extenders(configuration.extenders)
    plugins_by_profile = profiles(configuration, selectors, storage, devices)
    if configuration.extenders:
        for plugins in plugins_by_profile.values():
            plugins.append(extenders.plugin)
    percentages = {}
    for profile in configuration.profiles:
        override = profile.percentageOfNodesToScore
        percentages[profile.schedulerName] = configuration.percentageOfNodesToScore if override is None else override
    return Setup(
        profiles=plugins_by_profile,
        hinting=merge_for_queue(plugins_by_profile),
        writer=ExtendedWriter(client, name, extenders),
        percentages=percentages,
        backoff=(float(configuration.podInitialBackoffSeconds), float(configuration.podMaxBackoffSeconds)),
        consult=extenders.consult,
    )

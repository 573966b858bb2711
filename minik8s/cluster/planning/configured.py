"""Applies a cluster's settings to the plain plan. Few clusters have any, so each step is imported when needed."""

from minik8s.cluster.planning import addonpods, kindfiles, overrides
from minik8s.cluster.planning.parts import Plan
from minik8s.cluster.planning.plan import plan
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec


def configured_plan(spec: Spec, home: Home) -> Plan:
    cluster_plan = plan(spec, home)
    if spec.config:
        overrides.apply(cluster_plan, spec, home)
    if spec.config.upstream:
        from minik8s.cluster.planning.upstream import plan as upstream  # noqa: PLC0415

        upstream.apply(cluster_plan, spec, home)
    if spec.config.kind:
        kindfiles.apply(cluster_plan, spec)
    if spec.config.addon_pods:
        addonpods.apply(cluster_plan, spec)
    return cluster_plan

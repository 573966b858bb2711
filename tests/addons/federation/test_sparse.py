"""No object that the hub or a member accepts makes the add-on raise. See :mod:`tests.sparse`."""

import asyncio

import pytest

from minik8s.cli.federation.crds import DEFINITIONS
from minik8s.kubeclient.federation import cluster_id
from minik8s.simulation.components import API_PORT
from tests.sparse.rounds import WATCHED, Round, custom_resource, name_of

PROPAGATED = "deployments statefulsets daemonsets jobs cronjobs services configmaps secrets persistentvolumeclaims"
BUILT_IN = {plural: WATCHED[plural] for plural in f"namespaces serviceaccounts resourcequotas {PROPAGATED}".split()}
CUSTOM = {resource.plural: resource for resource in map(custom_resource, DEFINITIONS)}
STEP_SECONDS = 8


@pytest.fixture(autouse=True)
def without_retries(caplog):
    """Leave out the exceptions of our own classes, which controllers raise to be retried."""

    def is_kept(record):
        return not (record.exc_info and record.exc_info[0].__module__.startswith("minik8s."))

    caplog.handler.addFilter(is_kept)
    yield
    caplog.handler.removeFilter(is_kept)


def samples(name, west_id):
    selectors = [{"apiVersion": WATCHED[one].api_version, "kind": WATCHED[one].kind} for one in PROPAGATED.split()]
    labels = {"labelsOverrider": [{"operator": "add", "value": {name: name}}]}
    member = {"id": west_id, "apiEndpoint": f"https://west:{API_PORT}", "secretRef": {"name": "east"}}
    return {
        "clusters": {"spec": member},
        "propagationpolicies": {"spec": {"resourceSelectors": selectors}},
        "overridepolicies": {"spec": {"overrideRules": [{"overriders": labels}]}},
        "resourcebindings": {"spec": {"resource": {"apiVersion": "v1", "kind": "ServiceAccount", "name": name}}},
    }


def play(simulate, seed):
    async def test(federation):
        east, west = federation.members
        await federation.join(east)
        more = samples(name_of(seed), await cluster_id(west.client))
        hub = Round(federation.hub.client, seed, "hollow-1", BUILT_IN | CUSTOM, more)
        copies = Round(east.client, seed, "hollow-1", BUILT_IN)
        for step in (hub.create, hub.vary, copies.vary, hub.sweep, hub.delete):
            await step()
            await asyncio.sleep(STEP_SECONDS)
        assert set(hub.written) >= set(CUSTOM)

    simulate(test, seed=seed)


def test_a_sample_of_sparse_objects_makes_no_component_raise(simulate):
    play(simulate, 0)


@pytest.mark.parametrize("seed", range(1, 11))
def test_more_seeds(simulate, seed):
    play(simulate, seed)

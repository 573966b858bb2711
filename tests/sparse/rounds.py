"""One round: create a sparse object of each kind, vary those and what the components made of them, and delete all."""

import asyncio
import contextlib
import copy
from collections import Counter
from functools import partial
from pathlib import Path
from random import Random
from string import Template
from types import SimpleNamespace

import yaml

from minik8s.apimachinery import meta
from minik8s.apimachinery.resources import RESOURCES, Resource
from minik8s.apimachinery.schema.definitions import schema_for
from minik8s.apiserver.extensions.schema import Structural
from minik8s.kubeclient import ApiError
from tests.apiserver.registry import trust
from tests.apiserver.upstream.questions import kinds
from tests.sparse.repair import send_repaired
from tests.sparse.variation import Variation, omissions

#: Every kind that can be watched, in one version. The garbage collector watches them all.
WATCHED = {resource.plural: resource for resource in reversed(RESOURCES) if "watch" in resource.verbs}
#: Of a kind, this many objects that components have made are varied too.
_MADE_PER_KIND = 3
#: The time that components get to see each update of a sweep, before the next one replaces it.
_SWEEP_SECONDS = 0.02
_KEYS = {"certificate": trust.ANCHOR.replace("\n", r"\n"), "request": trust.request()["spec"]["stubPKCS10Request"]}
_VOLUMES = (
    "emptyDir: {}",
    "configMap: {name: $name}",
    "secret: {secretName: $name}",
    "projected: {sources: [{configMap: {name: $name}}, {downwardAPI: {}}]}",
    "downwardAPI: {}",
    "persistentVolumeClaim: {claimName: $name}",
    "ephemeral: {volumeClaimTemplate: {spec: *claim}}",
)


def _samples(random, name, node):
    text = Path(__file__).with_name("samples.yaml").read_text().replace("$volume", random.choice(_VOLUMES))
    service_type = random.choice(("ClusterIP", "NodePort", "LoadBalancer"))
    text = Template(text).substitute(name=name, node=node, service_type=service_type, **_KEYS)
    own = yaml.load(text, yaml.CSafeLoader)
    shared = {}
    for plural, (_, sample, fixed_name, _) in kinds().items():
        has_own_name = "." in fixed_name
        shared[plural] = sample | ({"metadata": {"name": fixed_name}} if has_own_name else {})
    return {"namespaces": {}} | own | {plural: shared[plural] for plural in shared if plural not in own}


def custom_resource(crd):
    """Return the Resource of a CustomResourceDefinition's first version."""
    spec = crd["spec"]
    version = spec["versions"][0]
    names = spec["names"]
    return Resource(
        spec["group"],
        version["name"],
        names["kind"],
        names["plural"],
        names["kind"].lower(),
        namespaced=spec["scope"] == "Namespaced",
        subresources=tuple(version.get("subresources", ())),
        definition=SimpleNamespace(schema=Structural(version["schema"]["openAPIV3Schema"]).node),
    )


def name_of(seed):
    """Return the name of a round's objects and of its namespace."""
    return f"sparse-{seed}"


class Round:
    """The objects of one seed. ``resources`` are the kinds to write, by plural; ``more`` has samples of custom ones.

    ``written`` counts the accepted variants, by plural or ``PLURAL/status``.
    """

    def __init__(self, client, seed, node, resources=WATCHED, more=None, never=frozenset()):
        self.name = name_of(seed)
        self.written = Counter()
        self._client = client
        self._random = Random(seed)
        self._variation = Variation(self._random, self.name, node, never)
        self._resources = resources
        samples = _samples(self._random, self.name, node) | (more or {})
        self._samples = {
            plural: self._named(plural, sample) for plural, sample in samples.items() if plural in resources
        }
        assert set(self._samples) == set(resources), f"no sample of {set(resources) - set(self._samples)}"

    def _named(self, plural, sample):
        resource = self._resources[plural]
        place = {"name": self.name} | ({"namespace": self.name} if resource.namespaced else {})
        metadata = place | sample.get("metadata", {})
        return copy.deepcopy(
            {**sample, "apiVersion": resource.api_version, "kind": resource.kind, "metadata": metadata}
        )

    def _api(self, plural):
        return self._client.resource(self._resources[plural].api_version, plural)

    async def create(self):
        """Create a variant of each sample, and give it a status."""
        for plural, sample in self._samples.items():
            schema = schema_for(self._resources[plural])
            variant = self._variation.of(sample, schema)
            try:
                created = await send_repaired(self._api(plural).create, variant, sample, schema, self._variation)
            except ApiError as error:
                # The Endpoints controller may be first. An earlier variant, such as a webhook, may refuse the sample.
                if not error.already_exists and error.code != 403:
                    raise
                continue
            self.written[plural] += 1
            if self._random.random() < 0.5:
                await self._vary(plural, created, status=True)

    async def vary(self):
        """Replace the round's objects and their statuses with variants, and some that components have made."""
        for plural in self._samples:
            for obj in await self._objects(plural):
                await self._vary(plural, obj, status=self._random.random() < 0.5)

    async def sweep(self):
        """Update the round's objects without each of their fields in turn, once for each field of a type."""
        tried = set()
        for plural in self._random.sample(list(self._samples), len(self._samples)):
            for obj in await self._objects(plural):
                await self._omit_each_field(plural, obj, tried)

    async def _omit_each_field(self, plural, obj, tried):
        resource = self._resources[plural]
        identity = {"apiVersion": resource.api_version, "kind": resource.kind, "metadata": obj["metadata"]}
        body = {key: value for key, value in obj.items() if key not in identity}
        for owner, field, smaller in omissions(body, schema_for(resource)):
            if (owner or plural, field) in tried:
                continue
            tried.add((owner or plural, field))
            is_status = smaller.get("status") != body.get("status") and "status" in resource.subresources
            with _overtaken():
                written = await self._replace(plural, "status" if is_status else None, identity | smaller)
                obj["metadata"]["resourceVersion"] = written["metadata"]["resourceVersion"]
                self.written[f"{plural}/status" if is_status else plural] += 1
                await asyncio.sleep(_SWEEP_SECONDS)

    async def delete(self):
        """Delete the round's objects in a random order, with any propagation policy."""
        for plural, sample in self._random.sample(list(self._samples.items()), len(self._samples)):
            policy = self._random.choice(("Background", "Foreground", "Orphan"))
            with _overtaken():
                await self._api(plural).delete(meta.name(sample), meta.namespace(sample), propagation_policy=policy)

    async def _objects(self, plural):
        sample = self._samples[plural]
        if meta.namespace(sample) == self.name:
            found = (await self._api(plural).list(self.name))["items"]
            return self._random.sample(found, min(len(found), _MADE_PER_KIND))
        with _overtaken():
            return [await self._api(plural).get(meta.name(sample), meta.namespace(sample))]
        return []

    async def _vary(self, plural, obj, *, status):
        resource = self._resources[plural]
        status = status and "status" in resource.subresources
        obj = {"apiVersion": resource.api_version, "kind": resource.kind} | obj
        variant = self._variation.of(obj, schema_for(resource), status=status)
        is_approval = plural == "certificatesigningrequests" and status
        subresource = "approval" if is_approval else "status"
        send = partial(self._replace, plural, subresource if status else None)
        with _overtaken():
            await send_repaired(send, variant, obj, schema_for(resource), self._variation)
            self.written[f"{plural}/status" if status else plural] += 1

    async def _replace(self, plural, subresource, obj):
        """Replace an object, whatever a component has written meanwhile."""
        api = self._api(plural)
        try:
            return await api.update(obj, subresource=subresource)
        except ApiError as error:
            if not error.conflict:
                raise
        current = await api.get(meta.name(obj), meta.namespace(obj))
        obj["metadata"]["resourceVersion"] = current["metadata"]["resourceVersion"]
        return await api.update(obj, subresource=subresource)


@contextlib.contextmanager
def _overtaken():
    """Pass over a refusal: a component has changed or deleted the object, or another variant forbids the request."""
    try:
        yield
    except ApiError as error:
        is_webhook_failure = error.code == 500 and "failed calling webhook" in error.message
        if error.code >= 500 and not is_webhook_failure:
            raise

"""Applies a plan to EndpointSlices."""

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.controllers.endpointslice import Changes
from tests.controllers.objects import metadata


def apply(slices: list[Object], changes: Changes) -> list[Object]:
    by_uid = {meta.uid(s): s for s in slices}
    for piece in changes.create:
        about = metadata("made")
        by_uid[about["uid"]] = {**piece, "metadata": {**about, **piece["metadata"], "name": about["uid"]}}
    for piece in changes.update:
        by_uid[meta.uid(piece)] = piece
    for piece in changes.delete:
        del by_uid[meta.uid(piece)]
    return list(by_uid.values())

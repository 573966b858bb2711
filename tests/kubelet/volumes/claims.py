"""Binds claims for the volume manager."""

from typing import Any

import pytest

from minik8s.apimachinery.meta import Object
from minik8s.kubelet.volumes.manager import VolumeFailure
from tests.controllers.persistentvolumes.making import claim, link, volume
from tests.kubelet.volumes.harness import Harness, mounting_pod


def bound(harness: Harness, **source: Any) -> Object:
    """Return a pod that uses the claim ``data``, bound to a volume with this source."""
    mine = claim(volumeName="pv", phase="Bound")
    harness.server.objects = {
        ("persistentvolumeclaims", "data"): mine,
        ("persistentvolumes", "pv"): volume("pv", claimRef=link(mine), **source),
    }
    return mounting_pod({"persistentVolumeClaim": {"claimName": "data"}})


async def refusal(harness: Harness, of: Object) -> str:
    with pytest.raises(VolumeFailure) as failure:
        await harness.volumes.set_up(of)
    return str(failure.value)

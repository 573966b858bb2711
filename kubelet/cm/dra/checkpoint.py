"""Reads and writes ``dra_manager_state`` in upstream's format: the prepared claims and the pods that use them."""

import logging
import zlib
from collections.abc import Iterable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import orjson

from minik8s.util.host import statefile

log = logging.getLogger(__name__)

NAME = "dra_manager_state"
_TYPE_META = {"kind": "DRACheckpoint", "apiVersion": "checkpoint.dra.kubelet.k8s.io/v1"}


@dataclass(frozen=True, slots=True)
class Device:
    """A device that a DRA driver has prepared.

    ``requests`` names the claim's requests that it satisfies; empty means all of them. ``cdi`` holds its CDI device
    names.
    """

    pool: str
    name: str
    requests: tuple[str, ...] = ()
    cdi: tuple[str, ...] = ()
    share: str = ""  # the share ID, when several claims use one device


@dataclass(slots=True)
class ClaimInfo:
    """The state of one ResourceClaim on this node.

    ``pods`` holds the UIDs of the pods that use it. ``drivers`` maps each driver's name to the devices that it
    prepared; an empty list means that the driver has not been called yet, or returned none.
    """

    uid: str
    name: str
    namespace: str
    pods: set[str] = field(default_factory=set)
    drivers: dict[str, list[Device]] = field(default_factory=dict)


def save(folder: Path, claims: Iterable[ClaimInfo]) -> None:
    """Write the checkpoint of prepared claims. Raises OSError."""
    data = orjson.dumps({**_TYPE_META, "ClaimInfoStateList": [_serialize(claim) for claim in claims]})
    statefile.write(folder / NAME, orjson.dumps({"Data": data.decode(), "Checksum": zlib.crc32(data)}))


def _serialize(claim: ClaimInfo) -> Any:
    drivers = {
        name: {
            "Devices": [
                {
                    "PoolName": device.pool,
                    "DeviceName": device.name,
                    "ShareID": device.share or None,
                    "RequestNames": list(device.requests),
                    "CDIDeviceIDs": list(device.cdi),
                }
                for device in devices
            ]
        }
        for name, devices in claim.drivers.items()
    }
    identity = {"ClaimUID": claim.uid, "ClaimName": claim.name, "Namespace": claim.namespace}
    return {**identity, "PodUIDs": {uid: {} for uid in sorted(claim.pods)}, "DriverState": drivers}


def load(folder: Path) -> list[ClaimInfo]:
    """Load the prepared claims. A corrupt checkpoint counts as empty, which is safe because preparing is idempotent."""
    try:
        content = orjson.loads((folder / NAME).read_bytes())
        data = content["Data"].encode()
        if zlib.crc32(data) != content["Checksum"]:
            raise ValueError("checkpoint is corrupted")
        return [_deserialize(entry) for entry in orjson.loads(data)["ClaimInfoStateList"] or ()]
    except FileNotFoundError:
        return []
    except (ValueError, KeyError, TypeError, AttributeError) as error:
        log.error("%s: %s; devices of deleted pods may stay prepared", folder / NAME, error)
        return []


def _deserialize(entry: Any) -> ClaimInfo:
    drivers = {
        name: [
            Device(
                device["PoolName"],
                device["DeviceName"],
                tuple(device["RequestNames"] or ()),
                tuple(device["CDIDeviceIDs"] or ()),
                device.get("ShareID") or "",
            )
            for device in state["Devices"] or ()
        ]
        for name, state in (entry["DriverState"] or {}).items()
    }
    return ClaimInfo(entry["ClaimUID"], entry["ClaimName"], entry["Namespace"], set(entry["PodUIDs"] or ()), drivers)

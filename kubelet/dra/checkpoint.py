"""``dra_manager_state`` in the kubelet's folder, as upstream's kubelet writes and reads it: which claims are prepared, and for whom."""

import logging
import zlib
from collections.abc import Iterable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import orjson

from minik8s.componentbase import statefile

log = logging.getLogger(__name__)

NAME = "dra_manager_state"
_TYPE_META = {"kind": "DRACheckpoint", "apiVersion": "checkpoint.dra.kubelet.k8s.io/v1"}


@dataclass(frozen=True, slots=True)
class Device:
    """What a driver said of one device: for which requests it is (none: for all), and what CDI calls it."""

    pool: str
    name: str
    requests: tuple[str, ...] = ()
    cdi: tuple[str, ...] = ()
    share: str = ""  # which part it is of a device that several claims have


@dataclass(slots=True)
class ClaimInfo:
    """``pods`` by their uids. A driver without devices is still to be asked, or has none to show."""

    uid: str
    name: str
    namespace: str
    pods: set[str] = field(default_factory=set)
    drivers: dict[str, list[Device]] = field(default_factory=dict)


def save(folder: Path, claims: Iterable[ClaimInfo]) -> None:
    """Raises OSError."""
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
    about = {"ClaimUID": claim.uid, "ClaimName": claim.name, "Namespace": claim.namespace}
    return {**about, "PodUIDs": {uid: {} for uid in sorted(claim.pods)}, "DriverState": drivers}


def load(folder: Path) -> list[ClaimInfo]:
    """Of a damaged file nothing is believed: drivers are asked anew, which they bear."""
    try:
        content = orjson.loads((folder / NAME).read_bytes())
        data = content["Data"].encode()
        if zlib.crc32(data) != content["Checksum"]:
            raise ValueError("checkpoint is corrupted")
        return [_deserialize(entry) for entry in orjson.loads(data)["ClaimInfoStateList"] or ()]
    except FileNotFoundError:
        return []
    except (ValueError, KeyError, TypeError, AttributeError) as error:
        log.error("%s: %s; devices that no pod has any more may stay prepared", folder / NAME, error)
        return []


def _deserialize(entry: Any) -> ClaimInfo:
    drivers = {
        name: [
            Device(
                d["PoolName"],
                d["DeviceName"],
                tuple(d["RequestNames"] or ()),
                tuple(d["CDIDeviceIDs"] or ()),
                d.get("ShareID") or "",
            )
            for d in state["Devices"] or ()
        ]
        for name, state in (entry["DriverState"] or {}).items()
    }
    return ClaimInfo(entry["ClaimUID"], entry["ClaimName"], entry["Namespace"], set(entry["PodUIDs"] or ()), drivers)

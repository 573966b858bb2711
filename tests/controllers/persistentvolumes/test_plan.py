"""Both sides of a binding in every state that users, crashes and other binders leave them in."""

from typing import Any

import pytest

from minik8s.api import volumes
from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.controllers.persistentvolumes.plan import (
    Bind,
    Finish,
    Mismatch,
    Phase,
    Provision,
    Reclaim,
    Unbind,
    claim_bound,
    claim_status,
    unbound,
    volume_step,
)
from tests.controllers.persistentvolumes.making import COMPLETE, claim, link, next_for, volume

OURS = {volumes.BOUND_BY_CONTROLLER: "yes"}


def told(step: Any) -> tuple[str, str, str]:
    """Return a Phase step's phase, event reason and event message."""
    assert isinstance(step, Phase)
    assert step.event is not None
    return step.name, step.event.reason, step.event.message


# --- claims -----------------------------------------------------------------------------------------------------


def test_claim_binds_to_a_matching_volume() -> None:
    assert next_for(claim(), volume("pv")) == Bind(volume("pv"))


def test_unmatched_claim_without_a_class_gets_an_event() -> None:
    message = "no persistent volumes available for this claim and no storage class is set"
    assert told(next_for(claim())) == ("Pending", "FailedBinding", message)


def test_unmatched_claim_with_a_class_is_provisioned() -> None:
    assert next_for(claim(storageClassName="fast")) == Provision()


def test_a_delayed_claim_waits_for_its_first_pod_and_then_for_that_pods_node() -> None:
    wanted = claim(storageClassName="standard")
    assert told(next_for(wanted, delayed=True))[1:] == (
        "WaitForFirstConsumer",
        "waiting for first consumer to be created before binding",
    )
    assert told(next_for(wanted, delayed=True, pods=("db-0",)))[1:] == (
        "WaitForPodScheduled",
        "waiting for pod db-0 to be scheduled",
    )
    assert told(next_for(wanted, delayed=True, pods=("a", "b")))[2] == "waiting for pods a,b to be scheduled"
    wanted["metadata"]["annotations"] = {volumes.SELECTED_NODE: "node-1"}
    assert next_for(wanted, delayed=True) == Provision()


def test_claim_with_volume_name_binds_only_to_that_volume() -> None:
    wanted = claim(volumeName="pv")
    assert next_for(wanted, volume("other")) == Phase("Pending")
    assert next_for(wanted, volume("pv")) == Bind(volume("pv"))
    reserved = volume("pv", claimRef=link(wanted, uid=False))
    assert next_for(wanted, reserved) == Bind(reserved)
    assert told(next_for(wanted, volume("pv", claimRef=link(claim("other"))))) == (
        "Pending",
        "FailedBinding",
        'volume "pv" already bound to a different claim.',
    )


@pytest.mark.parametrize(
    ("asked", "why"),
    [
        (volume("pv", "1Mi"), "requested PV is too small"),
        (volume("pv", storageClassName="fast"), "storageClassName does not match"),
        (volume("pv", volumeMode="Block"), "incompatible volumeMode"),
        (volume("pv", accessModes=["ReadOnlyMany"]), "incompatible accessMode"),
        (volume("pv", deleting=True), 'the volume is marked for deletion "pv"'),
    ],
)
def test_mismatched_requested_volume_is_refused_with_the_reason(asked: Object, why: str) -> None:
    expected = ("Pending", "VolumeMismatch", f'Cannot bind to requested volume "pv": {why}')
    assert told(next_for(claim(volumeName="pv"), asked)) == expected


def test_a_bound_claim_whose_volume_is_gone_is_lost() -> None:
    bound = claim(volumeName="pv", annotations=COMPLETE, phase="Bound")
    assert told(next_for(bound))[:2] == ("Lost", "ClaimLost")
    assert told(next_for(claim(annotations=COMPLETE)))[:2] == ("Lost", "ClaimLost")
    assert told(next_for(bound, volume("pv", claimRef=link(claim("thief")))))[:2] == ("Lost", "ClaimMisbound")


def test_forged_annotations_do_not_bind_a_claim_to_another_claims_volume() -> None:
    """Users can write the binding annotations, so they must not be trusted."""
    thief = claim("thief", volumeName="pv", annotations=COMPLETE)
    assert isinstance(next_for(thief, volume("pv", claimRef=link(claim("owner")))), Phase)


# --- volumes ----------------------------------------------------------------------------------------------------


def test_a_volume_is_available_until_a_claim_has_it() -> None:
    assert volume_step(volume(), None) == Phase("Available")
    assert volume_step(volume(claimRef=link(claim(), uid=False)), claim()) == Phase("Available")
    assert volume_step(volume(claimRef=link(claim())), claim(volumeName="pv")) == Phase("Bound")


def test_a_volume_whose_claim_is_gone_is_reclaimed() -> None:
    assert volume_step(volume(claimRef=link(claim())), None) == Reclaim()
    again = claim(uid="made anew under the old name")
    assert volume_step(volume(claimRef=link(claim())), again) == Reclaim()


def test_binding_interrupted_by_a_crash_is_completed() -> None:
    assert volume_step(volume(claimRef=link(claim()), annotations=OURS), claim()) == Finish()


def test_volume_whose_claim_bound_elsewhere_is_unbound_or_reclaimed() -> None:
    elsewhere = claim(volumeName="other")
    assert volume_step(volume(claimRef=link(elsewhere), annotations=OURS), elsewhere) == Unbind()
    made = {volumes.PROVISIONED_BY: "somebody"}
    provisioned = volume(claimRef=link(elsewhere), annotations=made, persistentVolumeReclaimPolicy="Delete")
    assert volume_step(provisioned, elsewhere) == Reclaim()


def test_volume_mode_mismatch_records_events_on_volume_and_claim() -> None:
    step = volume_step(volume(claimRef=link(claim()), volumeMode="Block"), claim())
    assert isinstance(step, Mismatch)
    assert step.claim_event.message == (
        'Cannot bind PersistentVolume "pv" to requested PersistentVolumeClaim due to incompatible volumeMode.'
    )


# --- what is written --------------------------------------------------------------------------------------------


def test_bound_by_controller_is_set_only_on_references_the_controller_wrote() -> None:
    free, wanted = volume(), claim()
    linked = volumes.bound(free, wanted)
    assert linked["spec"]["claimRef"]["uid"] == "uid-data"
    assert meta.annotations(linked) == OURS
    assert volumes.bound(linked, wanted) is linked
    assert unbound(linked)["spec"] == free["spec"]
    reserved = volume(claimRef=link(wanted, uid=False))
    assert meta.annotations(volumes.bound(reserved, wanted)) == {}
    assert unbound(volumes.bound(reserved, wanted))["spec"] == reserved["spec"]

    complete = claim_bound(wanted, linked)
    assert (complete["spec"]["volumeName"], meta.annotations(complete)) == ("pv", COMPLETE)
    assert claim_bound(complete, linked) is complete
    by_user = claim_bound(claim(volumeName="pv"), linked)
    assert meta.annotations(by_user) == {volumes.BIND_COMPLETED: "yes"}


def test_a_claim_shows_its_volumes_size_from_the_moment_it_is_bound() -> None:
    status = claim_status(claim(), "Bound", volume(size="5Gi"))
    assert status == {"phase": "Bound", "accessModes": ["ReadWriteOnce"], "capacity": {"storage": "5Gi"}}
    later = claim_status({**claim(), "status": status}, "Bound", volume(size="6Gi"))
    assert later["capacity"] == {"storage": "5Gi"}, "its file system grows in its own time"
    assert claim_status({**claim(), "status": status}, "Lost", None) == {"phase": "Lost"}

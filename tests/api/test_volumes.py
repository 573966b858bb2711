import pytest

from minik8s.api import volumes
from minik8s.apimachinery.meta import Object
from tests.controllers.persistentvolumes.making import claim, link, on_host, volume


def chosen(wanted: Object, *known: Object, **options: object) -> str:
    found = volumes.find_matching_volume(wanted, known, **options)
    return found["metadata"]["name"] if found else ""


def test_a_claim_matches_the_smallest_sufficient_volume() -> None:
    sizes = volume("small", "1Gi"), volume("large", "10Gi"), volume("fits", "5Gi"), volume("same", "5120Mi")
    assert chosen(claim(size="3Gi"), *sizes) == "fits"
    assert chosen(claim(size="11Gi"), *sizes) == ""


@pytest.mark.parametrize(
    "other",
    [
        volume(phase="Released"),
        volume(phase="Pending"),
        volume(deleting=True),
        volume(storageClassName="fast"),
        volume(volumeMode="Block"),
        volume(accessModes=["ReadOnlyMany"]),
        volume(claimRef=link(claim("other"))),
        volume(claimRef=link(claim(uid="the one before"))),
    ],
)
def test_unsuitable_volumes_do_not_match(other: Object) -> None:
    assert chosen(claim(), other) == ""


def test_selector_and_storage_class_filter_volumes() -> None:
    known = volume("a", labels={"disk": "ssd"}), volume("b", labels={"disk": "hdd"}), volume("c", storageClassName="x")
    assert chosen(claim(selector={"matchLabels": {"disk": "hdd"}}), *known) == "b"
    assert chosen(claim(storageClassName="x"), *known) == "c"
    assert chosen(claim(annotations={"volume.beta.kubernetes.io/storage-class": "x"}), *known) == "c"


def test_prebound_volume_is_preferred_to_a_smaller_one() -> None:
    reserved = volume("reserved", "9Gi", phase="Pending", claimRef=link(claim(), uid=False))
    assert chosen(claim(), volume("small"), reserved) == "reserved"
    assert chosen(claim(), volume("small"), reserved, delayed=True) == "reserved"
    assert chosen(claim(), volume("small"), delayed=True) == "", "the scheduler chooses"


def test_matching_respects_node_affinity_and_skips_taken_volumes() -> None:
    here, there = volume("here", nodeAffinity=on_host("a")), volume("there", nodeAffinity=on_host("b"))
    labels = {"kubernetes.io/hostname": "a"}
    assert chosen(claim(), there, here, node_labels=labels) == "here"
    assert chosen(claim(), there, here, node_labels=labels, taken={"here"}) == ""
    theirs = volume("theirs", claimRef=link(claim()), nodeAffinity=on_host("b"))
    assert chosen(claim(), theirs, here, node_labels=labels) == "", "its own volume is elsewhere"

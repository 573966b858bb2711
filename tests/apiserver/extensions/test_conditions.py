"""Name conflicts between CRDs of one group, and the resulting conditions."""

from typing import Any

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.apiserver.extensions.conditions import status
from tests.apiserver.extensions.made import definition

NOW = "2024-01-01T00:00:00Z"


def named(**names: Any) -> Object:
    return definition("crontabs", "CronTab", listKind="CronTabList", singular="crontab", **names)


def judged(crd: Object, *others: Object) -> tuple[Object, Object, Object]:
    """Return a CRD's accepted names and its two conditions, without timestamps."""
    found = status(crd, others, NOW)
    named, established = (meta.get_condition({"status": found}, t) for t in ("NamesAccepted", "Established"))
    assert named is not None
    assert established is not None
    return found["acceptedNames"], named, established


def test_a_crd_without_name_conflicts_is_accepted_and_established() -> None:
    crd = named(shortNames=["ct"], categories=["all"])
    names, accepted, established = judged(crd, {"plural": "others", "kind": "Other"})
    assert names == crd["spec"]["names"]
    assert (accepted["status"], accepted["reason"], accepted["message"]) == (
        "True",
        "NoConflicts",
        "no conflicts found",
    )
    text = "the initial names have been accepted"
    assert (established["status"], established["reason"], established["message"]) == (
        "True",
        "InitialNamesAccepted",
        text,
    )


def test_crd_name_used_by_another_crd_is_not_accepted() -> None:
    cases = [
        ({"plural": "crontabs"}, "PluralConflict", '"crontabs" is already in use'),
        ({"shortNames": ["crontab"]}, "SingularConflict", '"crontab" is already in use'),
        ({"singular": "ct"}, "ShortNamesConflict", '"ct" is already in use'),
        ({"listKind": "CronTab"}, "KindConflict", '"CronTab" is already in use'),
        ({"kind": "CronTabList"}, "ListKindConflict", '"CronTabList" is already in use'),
    ]
    for other, reason, text in cases:
        names, accepted, established = judged(named(shortNames=["ct"]), other)
        assert (accepted["status"], accepted["reason"], accepted["message"]) == ("False", reason, text)
        assert (established["status"], established["reason"]) == ("False", "NotAccepted")
        assert len(names) == 4, "the others are given"


def test_conflicting_rename_keeps_the_accepted_names_and_the_crd_established() -> None:
    crd = named()
    crd["status"] = status(crd, [], NOW)
    crd["spec"]["names"]["shortNames"] = ["ct"]
    names, accepted, established = judged(crd, {"shortNames": ["ct"]})
    assert "shortNames" not in names
    assert accepted["reason"] == "ShortNamesConflict"
    assert established["status"] == "True"
    crd["status"] = status(crd, [], NOW)
    assert crd["status"]["acceptedNames"] == crd["spec"]["names"]
    assert status(crd, [], "later") == crd["status"], "nothing is left to do"


def test_crd_in_a_protected_group_gets_an_approval_condition() -> None:
    crd = definition("things", "Thing", group="demo.k8s.io")
    for annotation, wanted in (
        ("", ("False", "MissingAnnotation")),
        ("unapproved, experimental", ("False", "UnapprovedAnnotation")),
        ("https://github.com/kubernetes/enhancements/pull/1", ("True", "ApprovedAnnotation")),
        ("yes", ("False", "InvalidAnnotation")),
    ):
        crd["metadata"]["annotations"] = {"api-approved.kubernetes.io": annotation}
        found = meta.get_condition({"status": status(crd, [], NOW)}, "KubernetesAPIApprovalPolicyConformant")
        assert found is not None
        assert (found["status"], found["reason"]) == wanted


def test_a_crd_cannot_take_its_own_singular_as_a_short_name() -> None:
    crd = named()
    crd["status"] = status(crd, [], NOW)
    crd["spec"]["names"]["shortNames"] = ["crontab"]
    names, accepted, established = judged(crd)
    assert ("shortNames" in names, accepted["reason"], established["status"]) == (False, "ShortNamesConflict", "True")


def test_a_crd_is_not_established_until_its_ca_bundle_is_valid() -> None:
    crd = named()
    client = {"url": "https://hook.example", "caBundle": "Cg=="}
    crd["spec"]["conversion"] = {"strategy": "Webhook", "webhook": {"clientConfig": client}}
    _, accepted, established = judged(crd)
    assert (accepted["status"], established["status"], established["reason"]) == ("True", "False", "InvalidCABundle")
    crd["status"] = status(crd, [], NOW)
    del client["caBundle"]
    assert judged(crd)[2]["status"] == "True"

"""What ``why`` blames and advises where the nearest explanation is the wrong one."""

import pytest

from tests.diagnosis import cases
from tests.diagnosis.memory import ago, app, ask, conditions, crashed, env, mounting, obj, pod, secret, workload


def logging(line, name="web", **options):
    """A ready pod that keeps logging a line."""
    return pod(f"{line}\n" * 3, name, **options)


def first_finding(*objects):
    return ask("shop", objects).findings[0]


@pytest.mark.parametrize("client", [logging, crashed])
@pytest.mark.parametrize("error", ["timed out", "context deadline exceeded"])
def test_a_timeout_on_a_service_points_at_the_pod_behind_it(client, error):
    finding = first_finding(client(f"ERROR GET http://cart/: {error}", env=env(CART_URL="http://cart/")), app("cart"))
    assert (finding.role, finding.field) == ("symptom", "")
    assert finding.advice.endswith("mk8s logs pod/cart -n shop -c main")


@pytest.mark.parametrize(
    ("line", "rule"),
    [
        ("ERROR GET http://cart/: unexpected end of stream", "logs_errors"),
        ("ERROR unsupported URL scheme in http://cart/", "blamed_setting"),
    ],
)
def test_the_address_of_a_service_is_blamed_only_for_its_form(line, rule):
    finding = first_finding(logging(line, env=env(CART_URL="http://cart/")), app("cart"))
    assert finding.rule == rule
    assert "pod/cart" not in finding.advice


def test_a_timeout_outside_the_cluster_names_the_address():
    client = logging("ERROR GET http://example.com/: timed out", env=env(CART_URL="http://example.com/"))
    assert first_finding(client).rule == "outside_unreachable"


@pytest.mark.parametrize(
    ("host", "advice"),
    [
        ("rate", "Create the Service rate in namespace shop. Only if the one in namespace other is meant"),
        ("rate.shop.svc", "Create the Service rate in namespace shop."),
        ("rate.ohter.svc", "If that Service is meant, use the name rate.other."),
    ],
)
def test_a_missing_service_is_to_be_created_although_another_namespace_has_a_namesake(host, advice):
    namesake = obj("Service", "rate", namespace="other")
    assert first_finding(cases.calling(host), namesake).advice.startswith(advice)

"""Tests of the Greeter operator against a real API server, real controllers and real pods."""

import pytest


def test_greeter_pod_logs_its_text(cluster, greeter):
    greeter(text="Good morning")
    cluster.wait_for("greeter/hello", lambda obj: obj["status"]["ready"] == 1)
    cluster.wait_until(lambda: cluster.logs("deployment/hello") == "Good morning\n")


def test_changing_the_text_rolls_out_new_pods(cluster, greeter, kubectl):
    greeter(text="before")
    cluster.wait_for("deployment/hello", "Available")
    greeter(text="after")
    cluster.wait_for("deployment/hello", lambda obj: "after" in str(obj["spec"]))
    kubectl("rollout", "status", "deployment/hello")
    cluster.wait_until(lambda: cluster.logs("deployment/hello") == "after\n")


def test_replicas_default_to_one(greeter):
    assert greeter(text="x")["spec"]["replicas"] == 1


def test_changing_replicas_scales_the_deployment(cluster, greeter):
    greeter(text="x", replicas=0)
    cluster.wait_for("deployment/hello", lambda obj: obj["spec"]["replicas"] == 0)
    greeter(text="x", replicas=2)
    cluster.wait_for("deployment/hello", lambda obj: obj["spec"]["replicas"] == 2)


def test_webhook_rejects_uppercase_text(greeter):
    with pytest.raises(Exception, match="a greeter does not shout"):
        greeter(text="GOOD MORNING")


def test_schema_rejects_more_than_ten_replicas(greeter):
    with pytest.raises(Exception, match="should be less than or equal to 10"):
        greeter(text="x", replicas=11)


def test_deleting_a_greeter_deletes_its_deployment(cluster, greeter):
    greeter(text="x", replicas=0)
    cluster.wait_for("deployment/hello")
    cluster.delete("greeter/hello")
    cluster.wait_for("deployment/hello", "delete")


def test_two_greeters_get_distinct_selectors(cluster, greeter):
    greeter("one", text="1", replicas=0)
    greeter("two", text="2", replicas=0)
    assert cluster.wait_for("deployment/one")["spec"]["selector"] == {"matchLabels": {"greeter": "one"}}
    assert cluster.wait_for("deployment/two")["spec"]["selector"] == {"matchLabels": {"greeter": "two"}}


def test_reconcile_records_an_event(cluster, greeter):
    greeter(text="x", replicas=3)
    cluster.wait_until(lambda: "3 pods say it" in [event["message"] for event in cluster.list("events")])


def test_kubectl_get_shows_the_greeters_text(greeter, kubectl):
    greeter(text="Hello", replicas=0)
    assert "Hello" in kubectl("get", "gr")

"""Whole answers about clusters in memory: what comes first, what is listed under it, and what is only a note."""

import pytest

from minik8s.diagnosis import ComponentState
from minik8s.diagnosis.facts import federation
from minik8s.kubeclient.federation import API_VERSION, MANAGED_BY, MANAGED_BY_LABEL, NAMESPACE
from tests.diagnosis import cases, memory
from tests.diagnosis.memory import (
    Objects,
    app,
    ask,
    claim,
    conditions,
    crashed,
    ended,
    env,
    event,
    flat,
    gateway,
    http_route,
    mounting,
    obj,
    pending,
    pod,
    policy,
    secret,
    service,
    unready,
    workload,
)  # fmt: skip

METRICS = {"port": 9090, "name": "metrics"}
REFUSED = "curl: (7) Failed to connect to db port 80: Connection refused"


def calls(name):
    return env(NEXT=f"http://{name}/")


def outline(answer):
    return [(each.reason, str(each.path[-1]), each.caused_by and str(each.caused_by)) for each in answer.findings]


@pytest.mark.parametrize("question", ["shop", "http://shop.test/"])
def test_the_deepest_cause_comes_first_and_its_symptoms_follow(question):
    web = [service(pods=[]), unready(log=REFUSED, env=calls("db"))]
    database = [
        service("db", pods=[]),
        pending("unbound", name="db", **mounting(persistentVolumeClaim={"claimName": "data"})),
    ]
    answer = ask(question, http_route(), gateway(), web, database, claim(storageClassName="gp3"), cases.FAST)
    cause = "persistentvolumeclaim/data"
    assert outline(answer) == [
        ("StorageClassNotFound", cause, None),
        ("Unschedulable", "pod/db", cause),
        ("Unhealthy", "pod/web", cause),
    ]
    assert "1 problem" in answer.text()
    assert answer.text().count("What to do") == 1


def test_a_symptom_without_a_cause_says_so_and_only_points_at_the_log():
    answer = ask(crashed("fatal: licence expired"))
    [finding] = answer.findings
    assert (finding.role, finding.field, finding.log) == ("symptom", "", ("fatal: licence expired",))
    assert finding.advice == "Read what it logged before it ended: mk8s logs pod/web -n shop -c main"
    assert "Its cause was not found" in answer.text()


def test_a_refinement_keeps_the_reason_of_its_symptom():
    [finding] = ask(crashed(end=cases.OOM)).to_json()["findings"]
    assert (finding["reason"], finding["rule"], finding["role"]) == ("CrashLoopBackOff", "out_of_memory", "cause")
    assert finding["cause"] == finding["details"][0]


def test_a_suspect_is_a_possible_cause_of_a_symptom_and_otherwise_a_note():
    working, config = cases.changed(10)
    broken = ask("shop", unready("statuscode: 500", env=working["spec"]["containers"][0]["env"]), config)
    assert [(each.reason, each.possible_cause.reason) for each in broken.findings] == [
        ("Unhealthy", "StaleConfiguration")
    ]
    answer = ask("shop", working, config)
    assert answer.healthy
    assert "was changed after" in answer.notes[0]


def test_a_crash_that_names_its_own_error_is_not_blamed_on_an_unused_address():
    assert outline(ask("shop", crashed("fatal: licence expired", env=calls("tracing")))) == [
        ("CrashLoopBackOff", "pod/web", None)
    ]


def crashed_with_a_wrong_port(line):
    return ask("shop", crashed(line, env=env(TRACING_URL="http://otel/", CATALOG="db:81")), app("db")).findings


@pytest.mark.parametrize("line", ["connection refused", "FATAL: no answer from db"])
def test_a_failed_call_is_explained_by_a_wrong_port_and_not_by_an_unused_address(line):
    assert [each.reason for each in crashed_with_a_wrong_port(line)] == ["ServicePortNotFound", "CrashLoopBackOff"]


@pytest.mark.parametrize("line", ["FATAL: could not get products", "backend not available", ""])
def test_a_wrong_port_is_a_possible_cause_of_a_crash_in_other_words(line):
    [finding] = crashed_with_a_wrong_port(line)
    assert (finding.role, finding.possible_cause.reason) == ("symptom", "ServicePortNotFound")


def test_one_error_in_a_log_and_a_wrong_port_confirm_each_other():
    def reasons(log):
        return [each.reason for each in ask("shop", pod(log, env=env(CATALOG="db:81")), app("db")).findings]

    assert reasons("could not get products from db") == ["ServicePortNotFound", "LogError"]
    assert reasons("could not get products") == []
    assert reasons("serving") == []


def test_of_two_configurations_with_one_webhook_name_only_the_one_that_was_called_counts():
    message = 'failed calling webhook "guard": Post "https://web.shop.svc:80/": no endpoints'
    refused = workload("ReplicaSet", status=cases.LACKING | conditions(ReplicaFailure=(True, "FailedCreate", message)))
    other = {"name": "guard", "clientConfig": {"service": {"name": "absent", "namespace": "other"}}}
    answer = ask(refused, obj("ValidatingWebhookConfiguration", "another", webhooks=[other]), cases.webhook(bundle=""))
    assert [each.reason for each in answer.findings] == ["UntrustedCertificate", "FailedCreate"]


HEALTHY = {
    "blue and green": [
        http_route(backends=[{"name": "web", "port": 80, "weight": 0}, {"name": "green", "port": 80}]),
        [gateway(), workload(replicas=0), service(pods=[]), app("green")],
    ],
    "restarted once": pod(state={"restartCount": 1, "lastState": ended(lasted=100, since=20)}),
    "completed": pod(status={"phase": "Succeeded"}),
    "an error that it has outlived": pod("ERROR no cache\nserving"),
    "counters of errors": pod("done, errors=0 failed=0\n" * 9),
    "a worker that waits": pod("waiting for jobs\n" * 9),
    "a failure that it tolerates": pod("WARN cannot reach tracing, continuing\n" * 9, env=calls("tracing")),
    "a port for metrics that are off": [
        service(ports=[{"port": 80}, METRICS])[0],
        service()[1] | {"ports": [{"port": 80}, METRICS]},
        pod(),
    ],
    "an optional dependency": pod(env=calls("tracing")),
    "a Service for a colour that is not deployed": [
        app(),
        service("preview", pods=[], selector={"app": "web", "colour": "green"}),
    ],
    "unused objects": [pod(), claim(), cases.role(resource="deployments"), policy(selected="gone", ingress=[])],
    "a suspended CronJob": cases.cronjob(suspend=True),
    "a budget that no drain waits for": [pod(), cases.budget(allowed=0)],
    "a busy batch": pod(
        extra={"counters": {"cpu_cfs_periods_total": 99, "cpu_cfs_throttled_periods_total": 99}},
        **cases.limited(cpu="1"),
    ),
}


@pytest.mark.parametrize("name", HEALTHY)
def test_what_only_looks_suspicious_is_no_finding(name):
    answer = ask("shop", HEALTHY[name])
    assert answer.healthy, answer.text()


def test_a_workload_at_zero_is_the_cause_once_a_route_needs_it():
    answer = ask("shop", http_route(), gateway(), workload(replicas=0), service(pods=[]))
    assert outline(answer) == [("ScaledToZero", "deployment/web", None)]


def test_a_fault_is_carried_up_through_the_services_that_call_it():
    objects = [app("front", env=calls("api")), app("api", env=calls("db")), app("db", 81)]
    [finding] = ask(objects).findings or ask("shop", objects).findings
    assert (str(finding.path[-1]), finding.reason) == ("service/db", "TargetPortNotListening")
    [finding] = ask("shop", objects).findings
    assert (list(map(str, finding.path)), "pod/api" in map(str, finding.affects)) == (["service/db"], True)


def test_pods_that_wait_for_each_other_are_one_problem():
    objects = [[service(name, pods=[]), unready(name=name, env=calls(other))] for name, other in ("ab", "ba")]
    assert sorted(each.caused_by is None for each in ask("shop", objects).findings) == [False, True]


def test_a_long_chain_of_calls_is_cut_off_and_says_so():
    answer = ask([app(f"a{number}", env=calls(f"a{(number + 1) % 200}")) for number in range(200)])
    assert answer.healthy
    assert "what is more than 12 objects away" in answer.unchecked


def test_a_warning_about_a_dependency_reaches_the_answer():
    assert "pod/web: Warning Odd" in ask(app(), event(pod(), "Odd", "it is odd")).text()


def test_a_short_name_does_not_reach_another_namespace():
    answer = ask("http://web/", app(), source=pod(name="client", namespace="other"))
    assert [(hop.name, hop.state) for hop in answer.hops] == [("dns", "failed")]
    assert "use the name web.shop " in answer.findings[0].advice


def test_an_address_in_a_mounted_file_is_followed():
    config = obj("ConfigMap", "files", data={"app.conf": "# proxy_pass http://old;\nproxy_pass http://db:8080;"})
    answer = ask(unready("statuscode: 502", **mounting()), config, app("db"))
    assert [each.reason for each in answer.findings] == ["ServicePortNotFound", "Unhealthy"]


def test_a_stopped_component_is_the_cause_for_what_depends_on_it_and_a_note_for_the_rest():
    assert outline(ask(pending(), stopped={"scheduler": "paused"}))[0] == ("Paused", "component/scheduler", None)
    assert "mk8s resume scheduler" in ask(pod(), stopped={"scheduler": "paused"}).notes[0]


@pytest.mark.parametrize("by_pressure", [True, False])
def test_only_an_eviction_under_pressure_leads_to_the_node(by_pressure):
    disruption = conditions(DisruptionTarget=(True, "TerminationByKubelet", "")) if by_pressure else {}
    evicted = pod(status={"phase": "Failed", "reason": "Evicted", **disruption})
    answer = ask(evicted, memory.node(MemoryPressure=True))
    assert ("MemoryPressure" in answer.text()) == by_pressure


@pytest.mark.parametrize(("progress", "is_current"), [("", True), ("12 of 48 MB", False)])
def test_a_failed_mount_is_history_once_an_image_is_being_pulled(progress, is_current):
    state = {"ready": False, "state": {"waiting": {"reason": "ContainerCreating", "message": progress}}}
    waiting = pod(state=state, status={"phase": "Pending"})
    answer = ask(memory.warned(waiting, "FailedMount", "no disk"))
    assert ("FailedMount" in [finding.reason for finding in answer.findings]) == is_current


def test_a_full_disk_is_named_whatever_is_asked():
    assert outline(ask(pod(), stopped={"disk": ComponentState("full", "no space left")})) == [
        ("DiskFull", "component/disk", None)
    ]


def test_a_blocking_firewall_is_named_whatever_is_asked():
    answer = ask(pod(), stopped={"firewall": ComponentState("blocked", "the rules are gone", "mk8s up")})
    assert outline(answer) == [("FirewallBlocks", "component/firewall", None)]


def test_a_federated_object_is_diagnosed_in_its_member(monkeypatch):
    template = obj("Service", spec={"selector": {"app": "web"}}, labels={MANAGED_BY_LABEL: MANAGED_BY})
    status = conditions(Scheduled=True, FullyApplied=True, Ready=True) | {
        "aggregatedStatus": [{"clusterName": "east", "applied": True}]
    }
    binding = obj("ResourceBinding", spec={"resource": {"uid": "Service-web"}}, status=status, apiVersion=API_VERSION)
    spec = {"secretRef": {"name": "east"}, "apiEndpoint": "https://east.invalid"}
    cluster = obj("Cluster", "east", spec, status=status, apiVersion=API_VERSION)
    token = obj("Secret", "east", namespace=NAMESPACE, data=secret("east", token="token")["data"])
    monkeypatch.setattr(federation, "Client", lambda *arguments, **options: Objects(flat(app("web", 81))))
    [finding] = ask(template, binding, cluster, token).findings
    assert (finding.reason, finding.cluster) == ("TargetPortNotListening", "east")


@pytest.mark.parametrize(
    ("line", "reasons"),
    [("ERROR login failed for user bob: invalid password", []), ("ERROR database login failed for app", ["LogError"])],
)
def test_a_working_program_may_log_its_own_users_failed_logins(line, reasons):
    assert [each.reason for each in ask("shop", pod(f"{line}\n" * 3)).findings] == reasons


def test_a_target_port_that_the_pod_declares_is_changed_only_after_checking_the_program():
    advice = ask("shop", app(target=81, ports=[{"containerPort": 81}])).findings[0].advice
    assert advice.startswith("The Service and the pod agree on port 81, so check the pod's image, command")

"""The Pod strategy: defaults, validation, updates and table rows."""

# Tables of upstream's messages read best with one on a line.
# ruff: noqa: E501

from typing import Any

import pytest

from minik8s.api.poddefaults import default_template
from minik8s.apimachinery.errors import StatusError
from minik8s.apimachinery.resources import by_kind
from minik8s.apiserver.registry.core.pod import PodStrategy
from minik8s.apiserver.registry.core.pod_subresources import bind
from tests.apiserver.registry.made import changed, create, pod, refusals, row, strategy_of, update, update_refusals

POD = by_kind("v1", "Pod")
assert POD is not None


def test_a_bare_pod_gets_upstreams_defaults() -> None:
    made = create(pod())
    assert made["spec"] == {
        "containers": [
            {
                "name": "c",
                "image": "nginx:1.27",
                "imagePullPolicy": "IfNotPresent",
                "resources": {},
                "terminationMessagePath": "/dev/termination-log",
                "terminationMessagePolicy": "File",
            }
        ],
        "dnsPolicy": "ClusterFirst",
        "enableServiceLinks": True,
        "restartPolicy": "Always",
        "schedulerName": "default-scheduler",
        "securityContext": {},
        "terminationGracePeriodSeconds": 30,
    }
    assert made["status"] == {"phase": "Pending", "qosClass": "BestEffort"}


@pytest.mark.parametrize(
    ("image", "policy"),
    [
        ("nginx", "Always"), ("nginx:latest", "Always"), ("nginx:1", "IfNotPresent"), ("host:5000/nginx", "Always"),
        ("host:5000/nginx:1", "IfNotPresent"), ("nginx@sha256:" + "0" * 64, "IfNotPresent"),
    ],
)  # fmt: skip
def test_image_pull_policy_defaults_to_always_for_latest_tags(image: str, policy: str) -> None:
    made = create(pod(containers=[{"name": "c", "image": image}]))
    assert made["spec"]["containers"][0]["imagePullPolicy"] == policy


def test_probes_volumes_and_environment_are_defaulted() -> None:
    made = create(
        pod(
            containers=[
                {
                    "name": "c",
                    "image": "i:1",
                    "env": [{"name": "N", "valueFrom": {"fieldRef": {"fieldPath": "spec.nodeName"}}}],
                    "livenessProbe": {"httpGet": {"port": 80}},
                    "ports": [{"containerPort": 80}],
                }
            ],
            volumes=[
                {"name": "a"},
                {"name": "b", "secret": {"secretName": "s"}},
                {"name": "h", "hostPath": {"path": "/x"}},
            ],
        )
    )["spec"]
    container = made["containers"][0]
    assert container["env"][0]["valueFrom"]["fieldRef"]["apiVersion"] == "v1"
    assert container["livenessProbe"] == {
        "httpGet": {"port": 80, "path": "/", "scheme": "HTTP"},
        "timeoutSeconds": 1,
        "periodSeconds": 10,
        "successThreshold": 1,
        "failureThreshold": 3,
    }
    assert container["ports"] == [{"containerPort": 80, "protocol": "TCP"}]
    assert made["volumes"] == [
        {"name": "a", "emptyDir": {}},
        {"name": "b", "secret": {"secretName": "s", "defaultMode": 420}},
        {"name": "h", "hostPath": {"path": "/x", "type": ""}},
    ]


def test_requests_default_to_limits_in_pods_but_not_in_templates() -> None:
    limited = pod(containers=[{"name": "c", "image": "i", "resources": {"limits": {"cpu": "1", "memory": "1Gi"}}}])
    made = create(limited)
    assert made["spec"]["containers"][0]["resources"]["requests"] == {"cpu": "1", "memory": "1Gi"}
    assert made["status"]["qosClass"] == "Guaranteed"
    template = {"spec": limited["spec"]}
    default_template(template)
    assert "requests" not in template["spec"]["containers"][0]["resources"]
    assert "enableServiceLinks" not in template["spec"]


def test_pod_level_requests_default_to_the_container_sum_or_the_pod_limit() -> None:
    two = [{"name": name, "image": "i", "resources": {"requests": {"cpu": "100m"}}} for name in "ab"]
    made = create(pod(containers=two, resources={"limits": {"cpu": "1", "memory": "1Gi"}}))["spec"]["resources"]
    assert made == {"limits": {"cpu": "1", "memory": "1Gi"}, "requests": {"cpu": "200m", "memory": "1Gi"}}


def test_pod_level_limits_default_only_where_every_container_has_one():
    limits = {"a": {"cpu": "1", "memory": "1Gi", "hugepages-2Mi": "2Mi"}, "b": {"cpu": "1"}}
    two = [{"name": name, "image": "i", "resources": {"limits": each}} for name, each in limits.items()]
    for requests, cpu in (({"memory": "1Gi"}, "2"), ({"cpu": "3"}, "3")):
        made = create(pod(containers=two, resources={"requests": requests}))
        assert made["spec"]["resources"]["limits"] == {"cpu": cpu, "hugepages-2Mi": "2Mi"}


def test_pod_level_resources_survive_an_update_that_omits_them_and_are_not_resized():
    made = create(pod(resources={"limits": {"cpu": "1"}}))
    assert update(made, spec__resources=None)["spec"] == made["spec"]
    with pytest.raises(StatusError, match="pod-level resources cannot be resized"):
        PodStrategy(POD).before_resize(changed(made, "spec/resources/limits/cpu", "2"), made)


def test_init_container_that_would_restart_is_not_resized():
    policy = [{"resourceName": "cpu", "restartPolicy": "RestartContainer"}]
    init = {"name": "i", "image": "i", "resources": {"requests": {"cpu": "1"}}, "resizePolicy": policy}
    controlled = pod(initContainers=[init])
    owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "web", "uid": "1", "controller": True}
    controlled["metadata"]["ownerReferences"] = [owner]
    made = create(controlled)
    with pytest.raises(StatusError, match="RestartContainer cannot be resized"):
        PodStrategy(POD).before_resize(changed(made, "spec/initContainers/0/resources/requests/cpu", "2"), made)


def test_service_account_and_service_account_name_are_kept_in_sync() -> None:
    assert create(pod(serviceAccountName="robot"))["spec"]["serviceAccount"] == "robot"
    assert create(pod(serviceAccount="robot"))["spec"]["serviceAccountName"] == "robot"


def test_pod_create_ignores_client_status_and_server_managed_metadata() -> None:
    sent = pod()
    sent["status"] = {"phase": "Running"}
    sent["metadata"] |= {"uid": "mine", "generation": 7, "creationTimestamp": "2000-01-01T00:00:00Z"}
    made = create(sent)
    assert made["status"]["phase"] == "Pending"
    assert made["metadata"]["uid"] != "mine"
    assert made["metadata"]["generation"] == 1
    assert made["metadata"]["creationTimestamp"] == "2024-01-01T00:00:00Z"


C = {"name": "c", "image": "i:1"}


def container(**fields: Any) -> dict[str, Any]:
    return pod(containers=[{**C, **fields}])


def projected(**source: Any) -> dict[str, Any]:
    return pod(volumes=[{"name": "v", "projected": {"sources": [source]}}])


@pytest.mark.parametrize(
    ("obj", "why"),
    [
        (pod(containers=[]), "spec.containers: Required value"),
        (pod(containers=[{"image": "i"}]), "spec.containers[0].name: Required value"),
        (pod(containers=[{"name": "c"}]), "spec.containers[0].image: Required value"),
        (pod(containers=[C, C]), 'spec.containers[1].name: Duplicate value: "c"'),
        (pod(restartPolicy="Sometimes"), 'spec.restartPolicy: Unsupported value: "Sometimes": supported values: "Always", "OnFailure", "Never"'),
        (container(imagePullPolicy="Maybe"), 'spec.containers[0].imagePullPolicy: Unsupported value: "Maybe": supported values: "Always", "IfNotPresent", "Never"'),
        (container(ports=[{"containerPort": 0}]), "spec.containers[0].ports[0].containerPort: Required value"),
        (container(ports=[{"containerPort": 70000}]), "spec.containers[0].ports[0].containerPort: Invalid value: 70000: must be between 1 and 65535, inclusive"),
        (container(ports=[{"containerPort": 1, "protocol": "ICMP"}]), 'spec.containers[0].ports[0].protocol: Unsupported value: "ICMP": supported values: "SCTP", "TCP", "UDP"'),
        (container(env=[{"value": "x"}]), "spec.containers[0].env[0].name: Required value"),
        (container(env=[{"name": "A", "valueFrom": {}}]), 'spec.containers[0].env[0].valueFrom: Invalid value: "": must specify one of: `fieldRef`, `resourceFieldRef`, `configMapKeyRef`, `secretKeyRef` or `fileKeyRef`'),
        (container(env=[{"name": "A", "valueFrom": {"fileKeyRef": {"volumeName": "v", "path": "a/../b", "key": "K"}}}]), "spec.containers[0].env[0].valueFrom.fileKeyRef.path: Invalid value: \"a/../b\": must not contain '..'"),
        (container(env=[{"name": "A", "valueFrom": {"fileKeyRef": {"volumeName": "v", "path": "a", "key": "K"}}}]), 'spec.containers[0].env[0].valueFrom.fileKeyRef.volumeName: Not found: "v"'),
        (pod(containers=[{**C, "env": [{"name": "A", "valueFrom": {"fileKeyRef": {"volumeName": "v", "path": "a", "key": "K"}}}]}], volumes=[{"name": "v", "hostPath": {"path": "/x"}}]), 'spec.containers[0].env[0].valueFrom.fileKeyRef.volumeName: Invalid value: "v": referenced volume must be of type emptyDir'),
        (container(restartPolicy="Now"), 'spec.containers[0].restartPolicy: Unsupported value: "Now": supported values: "Always", "Never", "OnFailure"'),
        (container(restartPolicyRules=[{"action": "Restart", "exitCodes": {"operator": "In", "values": [1]}}]), "spec.containers[0].restartPolicy: Required value: must specify restartPolicy when restart rules are used"),
        (container(restartPolicy="Never", restartPolicyRules=[{"action": "Restart"}]), "spec.containers[0].restartPolicyRules[0].exitCodes: Required value: must be specified"),
        (container(restartPolicy="Never", restartPolicyRules=[{"action": "Restart", "exitCodes": {"operator": "Is", "values": [1]}}]), 'spec.containers[0].restartPolicyRules[0].exitCodes.operator: Unsupported value: "Is": supported values: "In", "NotIn"'),
        (pod(hostnameOverride="a.b", setHostnameAsFQDN=True), "spec.hostnameOverride: Forbidden: may not be specified when setHostnameAsFQDN is true"),
        (pod(hostnameOverride="a.b", hostNetwork=True), "spec.hostnameOverride: Forbidden: may not be specified when hostNetwork is true"),
        (pod(hostnameOverride="a" * 65), "spec.hostnameOverride: Too long: may not be more than 64 bytes"),
        (pod(resources={"limits": {"ephemeral-storage": "1"}}), 'spec.resources.limits[ephemeral-storage]: Unsupported value: "ephemeral-storage": supported values: "cpu", "hugepages-", "memory"'),
        (pod(containers=[{**C, "resources": {"requests": {"cpu": "800m"}}}], resources={"requests": {"cpu": "500m"}}), 'spec.resources.requests[cpu]: Invalid value: "500m": must be greater than or equal to aggregate container requests of 800m'),
        (pod(containers=[{**C, "resources": {"limits": {"cpu": "2"}, "requests": {"cpu": "1"}}}], resources={"limits": {"cpu": "1"}}), 'spec.resources.containers[0][cpu].limits: Invalid value: "2": must be less than or equal to pod limits of 1'),
        (projected(clusterTrustBundle={"path": "ca"}), "spec.volumes[0].projected.sources[0].clusterTrustBundle: Required value: either name or signerName must be specified"),
        (projected(clusterTrustBundle={"name": "a.b/c:d", "path": "ca"}), "spec.volumes[0].projected.sources[0].clusterTrustBundle.name: Invalid value: \"a.b/c:d\": not a valid clustertrustbundlename: ClusterTrustBundle for signerName a.b/c must be named with prefix a.b:c:"),
        (projected(podCertificate={"signerName": "a.b/c", "keyType": "ED25519"}), "spec.volumes[0].projected.sources[0].podCertificate: Required value: specify at least one of credentialBundlePath, keyPath, and certificateChainPath"),
        (projected(podCertificate={"signerName": "kubernetes.io/c", "keyType": "ED25519", "keyPath": "k", "maxExpirationSeconds": 90000}), "spec.volumes[0].projected.sources[0].podCertificate.maxExpirationSeconds: Invalid value: 90000: if provided, maxExpirationSeconds must be <= 86400"),
        (projected(podCertificate={"signerName": "a.b/c", "keyType": "ED25519", "keyPath": "k", "certificateChainPath": "k"}), 'spec.volumes[0].projected: Invalid value: "k": conflicting duplicate paths'),
        (projected(podCertificate={"signerName": "a.b/c", "keyType": "ED25519", "keyPath": "k", "userAnnotations": {"bare": "x"}}), 'spec.volumes[0].projected.sources[0].podCertificate.userAnnotations: Invalid value: "bare": must be a domain-prefixed key (such as "acme.io/foo")'),
        (container(env=[{"name": "A", "value": "x", "valueFrom": {"secretKeyRef": {"name": "s", "key": "k"}}}]), 'spec.containers[0].env[0].valueFrom: Invalid value: "": may not be specified when `value` is not empty'),
        (container(volumeMounts=[{"name": "gone", "mountPath": "/x"}]), 'spec.containers[0].volumeMounts[0].name: Not found: "gone"'),
        (container(resources={"requests": {"cpu": "2"}, "limits": {"cpu": "1"}}), 'spec.containers[0].resources.requests: Invalid value: "2": must be less than or equal to cpu limit of 1'),
        (container(resources={"requests": {"cpu": "-1"}}), 'spec.containers[0].resources.requests[cpu]: Invalid value: "-1": must be greater than or equal to 0'),
        (container(resources={"requests": {"apples": "1"}}), 'spec.containers[0].resources.requests[apples]: Invalid value: "apples": must be a standard resource type or fully qualified'),
        (container(livenessProbe={}), "spec.containers[0].livenessProbe: Required value: must specify a handler type"),
        (container(livenessProbe={"exec": {"command": ["x"]}, "httpGet": {"port": 1}}), "spec.containers[0].livenessProbe.httpGet: Forbidden: may not specify more than 1 handler type"),
        (container(livenessProbe={"exec": {"command": ["x"]}, "successThreshold": 2}), "spec.containers[0].livenessProbe.successThreshold: Invalid value: 2: must be 1"),
        (container(livenessProbe={"httpGet": {"port": "no port"}}), 'spec.containers[0].livenessProbe.httpGet.port: Invalid value: "no port": must contain only alpha-numeric characters (a-z, 0-9), and hyphens (-)'),
        (pod(initContainers=[{**C, "name": "i", "livenessProbe": {"exec": {"command": ["x"]}}}]), "spec.initContainers[0].livenessProbe: Forbidden: may not be set for init containers without restartPolicy=Always"),
        (pod(initContainers=[C]), 'spec.initContainers[0].name: Duplicate value: "c"'),
        (pod(volumes=[{"name": "v", "emptyDir": {}, "secret": {"secretName": "s"}}]), "spec.volumes[0].secret: Forbidden: may not specify more than 1 volume type"),
        (pod(volumes=[{"name": "v", "secret": {}}]), "spec.volumes[0].secret.secretName: Required value"),
        (pod(volumes=[{"name": "v"}, {"name": "v"}]), 'spec.volumes[1].name: Duplicate value: "v"'),
        (pod(tolerations=[{"operator": "Equal"}]), 'spec.tolerations[0].operator: Invalid value: "Equal": operator must be Exists when `key` is empty, which means "match all values and all keys"'),
        (pod(activeDeadlineSeconds=0), "spec.activeDeadlineSeconds: Invalid value: 0: must be between 1 and 2147483647, inclusive"),
        (pod(affinity={"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": []}}}), "spec.affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution.nodeSelectorTerms: Required value: must have at least one node selector term"),
        (pod(topologySpreadConstraints=[{"maxSkew": 0, "topologyKey": "z", "whenUnsatisfiable": "ScheduleAnyway"}]), "spec.topologySpreadConstraints[0].maxSkew: Invalid value: 0: must be greater than zero"),
        (pod(hostAliases=[{"ip": "300.1.1.1"}]), 'spec.hostAliases[0].ip: Invalid value: "300.1.1.1": must be a valid IP address, (e.g. 10.9.8.7 or 2001:db8::ffff)'),
        (pod(dnsPolicy="None"), "spec.dnsConfig: Required value: must provide `dnsConfig` when `dnsPolicy` is None"),
    ],
)  # fmt: skip
def test_pod_validation_errors_match_upstream(obj: dict[str, Any], why: str) -> None:
    assert why in refusals(obj)


def test_valid_pod_with_many_fields_is_accepted() -> None:
    create(
        pod(
            containers=[
                {
                    **C,
                    "ports": [{"name": "http", "containerPort": 80, "hostPort": 8080}],
                    "envFrom": [{"configMapRef": {"name": "m"}, "prefix": "P_"}],
                    "volumeMounts": [{"name": "v", "mountPath": "/v", "subPath": "a/b"}],
                    "lifecycle": {"preStop": {"exec": {"command": ["x"]}}},
                    "resources": {"limits": {"example.com/gpu": "1"}, "requests": {"cpu": "1m"}},
                }
            ],
            initContainers=[
                {**C, "name": "sidecar", "restartPolicy": "Always", "startupProbe": {"tcpSocket": {"port": 1}}}
            ],
            serviceAccountName="builder",
            volumes=[{"name": "v", "projected": {"sources": [{"serviceAccountToken": {"path": "token"}}]}}],
            tolerations=[{"operator": "Exists"}, {"key": "a", "effect": "NoExecute", "tolerationSeconds": 3}],
            hostNetwork=False,
        )
    )


def test_pod_update_may_change_images_and_tolerations_but_not_other_fields() -> None:
    made = create(pod(tolerations=[{"key": "a", "operator": "Exists"}]))
    new = update(made, spec__containers__0__image="nginx:2", spec__activeDeadlineSeconds=5)
    assert new["metadata"]["generation"] == 2
    update(made, spec__tolerations=[{"key": "b", "operator": "Exists"}, {"key": "a", "operator": "Exists"}])
    assert update_refusals(made, spec__tolerations=[]) == [
        "spec.tolerations: Forbidden: existing toleration can not be modified except its tolerationSeconds"
    ]
    (why,) = update_refusals(made, spec__containers__0__command=["x"])
    assert why.startswith("spec: Forbidden: pod updates may not change fields other than `spec.containers[*].image`,")
    (why,) = update_refusals(made, spec__nodeName="n")
    assert why.endswith('\n+ spec.nodeName: "n"\n')
    assert update_refusals(made, spec__containers=[C, {**C, "name": "d"}]) == [
        "spec.containers: Forbidden: pod updates may not add or remove containers"
    ]


def test_active_deadline_can_only_be_shortened() -> None:
    made = create(pod(activeDeadlineSeconds=10))
    update(made, spec__activeDeadlineSeconds=5)
    assert update_refusals(made, spec__activeDeadlineSeconds=11) == [
        "spec.activeDeadlineSeconds: Invalid value: 11: must be less than or equal to previous value"
    ]
    assert update_refusals(made, spec__activeDeadlineSeconds=None) == [
        "spec.activeDeadlineSeconds: Invalid value: null: must not update from a positive integer to nil value"
    ]


def test_an_update_keeps_the_status_and_a_status_update_keeps_the_spec() -> None:
    made = create(pod())
    assert update(made, status__phase="Running")["status"]["phase"] == "Pending"
    reported = changed(changed(made, "status/phase", "Running"), "spec/nodeName", "n")
    reported["status"]["podIP"] = "10.0.0.1"
    strategy_of(made).before_status_update(reported, made)
    assert reported["status"]["phase"] == "Running"
    assert reported["status"]["podIPs"] == [{"ip": "10.0.0.1"}]
    assert "nodeName" not in reported["spec"]
    assert reported["metadata"]["generation"] == 1


def test_pod_can_be_bound_only_once() -> None:
    made = create(pod())
    bind(made, "n1", now="t")
    assert made["spec"]["nodeName"] == "n1"
    assert made["status"]["conditions"] == [
        {"type": "PodScheduled", "status": "True", "lastProbeTime": None, "lastTransitionTime": "t"}
    ]
    with pytest.raises(ValueError, match='pod p is already assigned to node "n1"'):
        bind(made, "n2")


def test_deletion_grace_period_is_zero_for_unscheduled_or_finished_pods() -> None:
    made = create(pod(terminationGracePeriodSeconds=7))
    strategy = strategy_of(made)
    assert strategy.grace_period(made, None) == 0  # unscheduled
    bind(made, "n")
    assert strategy.grace_period(made, None) == 7
    assert strategy.grace_period(made, 3) == 3
    assert strategy.grace_period(made, -1) == 1
    made["status"]["phase"] = "Succeeded"
    assert strategy.grace_period(made, 3) == 0


def running(**more: Any) -> dict[str, Any]:
    return {"name": "c", "ready": True, "restartCount": 0, "state": {"running": {}}, **more}


def with_status(obj: dict[str, Any] | None = None, **status: Any) -> dict[str, Any]:
    made = create(obj or pod())
    made["status"] |= {"phase": "Running", **status}
    return made


FINISHED = {"terminated": {"exitCode": 1, "finishedAt": "2024-01-01T00:00:30Z"}}


@pytest.mark.parametrize(
    ("made", "shown"),
    [
        (create(pod()), ["0/1", "Pending", "0"]),
        (with_status(containerStatuses=[running()]), ["1/1", "Running", "0"]),
        (with_status(containerStatuses=[running(restartCount=2, lastState=FINISHED)]), ["1/1", "Running", "2 (30s ago)"]),
        (with_status(containerStatuses=[running(ready=False, state={"waiting": {"reason": "CrashLoopBackOff"}})]), ["0/1", "CrashLoopBackOff", "0"]),
        (with_status(containerStatuses=[running(ready=False, state={"terminated": {"reason": "Completed"}})]), ["0/1", "Completed", "0"]),
        (with_status(containerStatuses=[running(ready=False, state={"terminated": {"exitCode": 3}})]), ["0/1", "ExitCode:3", "0"]),
        (with_status(containerStatuses=[running(ready=False, state={"terminated": {"signal": 9, "exitCode": 0}})]), ["0/1", "Signal:9", "0"]),
        (with_status(reason="Evicted", phase="Failed"), ["0/1", "Evicted", "0"]),
        (with_status(pod(initContainers=[{**C, "name": "i"}, {**C, "name": "j"}]), phase="Pending", initContainerStatuses=[running(name="i")]), ["0/1", "Init:0/2", "0"]),
        (with_status(pod(initContainers=[{**C, "name": "i"}]), phase="Pending", initContainerStatuses=[running(name="i", restartCount=1, state={"terminated": {"exitCode": 2}})]), ["0/1", "Init:ExitCode:2", "1"]),
        (with_status(pod(initContainers=[{**C, "name": "s", "restartPolicy": "Always"}]), initContainerStatuses=[running(name="s", started=True)], containerStatuses=[running()]), ["2/2", "Running", "0"]),
        (create(pod(schedulingGates=[{"name": "wait"}])), ["0/1", "SchedulingGated", "0"]),
    ],
)  # fmt: skip
def test_pod_table_row_shows_ready_count_status_and_restarts(made: dict[str, Any], shown: list[str]) -> None:
    assert row(made)[1:4] == shown
    assert row(made)[4] == "60s"


def test_deleted_pod_shows_terminating_until_it_has_finished() -> None:
    made = with_status(containerStatuses=[running()])
    made["metadata"]["deletionTimestamp"] = "2024-01-01T00:00:00Z"
    assert row(made)[2] == "Terminating"
    made["status"] = {"phase": "Succeeded"}
    assert row(made)[2] == "Succeeded"


def test_table_rows_of_finished_pods_are_marked_completed() -> None:
    def conditions(phase: str) -> list[dict[str, Any]]:
        return list(strategy_of(pod()).row_conditions({"status": {"phase": phase}}))

    message = "The pod has completed successfully."
    expected = {"type": "Completed", "status": "True", "reason": "Succeeded", "message": message}
    assert conditions("Succeeded") == [expected]
    assert conditions("Failed") == [{**expected, "reason": "Failed", "message": "The pod failed."}]
    assert conditions("Running") == []


def test_wide_rows_show_address_and_node() -> None:
    made = with_status(podIPs=[{"ip": "10.0.0.9"}])
    made["spec"]["nodeName"] = "n1"
    assert row(made)[5:] == ["10.0.0.9", "n1", "<none>", "<none>"]


def test_pods_are_selectable_by_phase_ip_and_node_name() -> None:
    made = with_status(podIP="10.0.0.9")
    fields = strategy_of(made).selectable_fields(made)
    assert fields["status.phase"] == "Running"
    assert fields["status.podIP"] == "10.0.0.9"
    assert fields["spec.nodeName"] == ""
    assert strategy_of(made).check_field_label("spec.host") == "spec.nodeName"


def test_duplicate_environment_variables_get_a_warning() -> None:
    made = create(container(env=[{"name": "A", "value": "1"}, {"name": "A", "value": "2"}]))
    assert strategy_of(made).warnings(made) == [
        'spec.containers[0].env[1]: hides previous definition of "A", which may be dropped when using apply'
    ]


def test_ephemeral_containers_can_be_added_but_not_removed() -> None:
    made = create(pod())
    strategy = PodStrategy(POD)
    debug = {"name": "debug", "image": "busybox", "targetContainerName": "c"}
    new = changed(changed(made, "spec/ephemeralContainers", [debug]), "spec/hostname", "ignored")
    strategy.default(new)
    strategy.before_ephemeral_containers_update(new, made)
    assert "hostname" not in new["spec"]
    assert new["metadata"]["generation"] == 2
    gone = changed(new, "spec/ephemeralContainers", None)
    with pytest.raises(StatusError, match='existing ephemeral containers "debug" may not be removed'):
        strategy.before_ephemeral_containers_update(gone, new)
    lost = changed(made, "spec/ephemeralContainers", [{**debug, "targetContainerName": "x"}])
    with pytest.raises(StatusError, match=r'spec.ephemeralContainers\[0\].targetContainerName: Not found: "x"'):
        strategy.before_ephemeral_containers_update(lost, made)


def test_resize_may_change_cpu_and_memory_within_the_qos_class() -> None:
    made = create(container(resources={"requests": {"cpu": "1", "memory": "1Gi"}, "limits": {"memory": "2Gi"}}))
    strategy = PodStrategy(POD)
    larger = changed(changed(made, "spec/containers/0/resources/requests/cpu", "2"), "spec/containers/0/image", "x")
    strategy.before_resize(larger, made)
    assert larger["spec"]["containers"][0]["resources"]["requests"]["cpu"] == "2"
    assert larger["spec"]["containers"][0]["image"] == "i:1"
    assert larger["metadata"]["generation"] == 2
    for resources, why in (
        ({"requests": {"cpu": "1", "memory": "1Gi"}}, "resource limits cannot be removed"),
        ({}, "Pod QOS Class may not change as a result of resizing"),
        (
            {**made["spec"]["containers"][0]["resources"], "limits": {"memory": "2Gi", "example.com/gpu": "1"}},
            "only cpu and memory",
        ),
    ):
        with pytest.raises(StatusError, match=why):
            strategy.before_resize(changed(made, "spec/containers/0/resources", resources), made)

"""``why`` passes over nothing that a component records.

:mod:`.recorded` derives every condition type, reason, container state and event reason from the source. Each is read by
a rule, quoted by a general one, or harmless. The reason of a Warning event needs no entry, since all are quoted.
"""

import textwrap

import pytest

from minik8s.diagnosis.rules.table import RULES
from tests.diagnosis import cases, recorded
from tests.diagnosis.memory import ask, blocked, conditions, crashed, ended, node, obj, pod, warned, workload

#: A rule -> the words on which it acts, or whose fact it checks for itself. Its row in cases.py shows that it fires.
READ = {
    "at_max_replicas": "ScalingLimited TooManyReplicas",
    "budget_unusable": "SyncFailed",
    "claim_lost": "ClaimLost",
    "component_fails": "InternalError",
    "dangling_link": "BackendNotServed",
    "bad_certificate": "CertificateNotServed",
    "exits": "CrashLoopBackOff",
    "ingress_not_served": "IngressClassNotFound",
    "namespace_content": """
        NamespaceContentRemaining NamespaceDeletionContentFailure NamespaceDeletionDiscoveryFailure DiscoveryFailed
        NamespaceDeletionGroupVersionParsingFailure NamespaceFinalizersRemaining ContentDeletionFailed
        GroupVersionParsingFailed SomeFinalizersRemain SomeResourcesRemain""",
    "no_eviction": "DisruptionAllowed InsufficientPods",
    "node_pressure": """
        DiskPressure MemoryPressure PIDPressure ImageLayersLost KubeletHasDiskPressure KubeletHasInsufficientMemory
        KubeletHasInsufficientPID NodeHasDiskPressure NodeHasInsufficientMemory NodeHasInsufficientPID""",
    "not_provisioned": "ExternalProvisioning",
    "not_ready": "ContainersReady ContainersNotReady",
    "initializing": "Initialized ContainersNotInitialized",
    "not_propagated": "FullyApplied NotScheduled Applying",
    "not_resized": "ExternalExpanding",
    "obstacle_reported": "ClaimMisbound ManagedElsewhere",
    "path_taken": "PathTaken",
    "progressing": "Progressing MinimumReplicasUnavailable",
    "readiness_gates": "ReadinessGatesNotReady",
    "refused": "ReplicaFailure",
    "resize_stuck": "PodResizeInProgress PodResizePending Deferred Infeasible",
    "restarted_before": "ContainerStatusUnknown SandboxChanged",
    "rollout_late": "ProgressDeadlineExceeded",
    "rollout_paused": "DeploymentPaused",
    "run_missed": "JobAlreadyActive",
    "job_failed": "FailureTarget",
    "pod_failed": "PodFailed",
    "scaled_to_zero": "ScaledToZero",
    "selects_nothing": "NoPods",
    "suspended": "Suspended Job{}",
    "terminating": "Terminating InstanceDeletionInProgress",
    "unschedulable": "PodScheduled Unschedulable SchedulerError Preempted",
    "waits_for_kubelet": "ContainerCreating PodInitializing PodReadyToStartContainers",
    "waits_for_pod": "WaitForFirstConsumer WaitForPodScheduled",
}


def warning(word):
    return warned(pod(), word, "the message")


def waiting_state(word):
    return blocked(word)


def terminated_state(word):
    return crashed(end=ended(1, word))


def failed_pod(word):
    return pod(status={"phase": "Failed", "reason": word})


def failed_job(word):
    return workload("Job", status=conditions(Failed=(True, word, "the message")))


def pod_condition_type(word):
    return pod(status=conditions(Ready=True, **{word: True}))


def pod_condition_reason(word):
    return pod(status=conditions(Ready=True, DisruptionTarget=(True, word)))


def node_not_ready(word):
    return node(Ready=(False, word, "the message"))


def bad_when_true(word):
    return cases.custom(status=conditions(**{word: True}))


def bad_when_false(word):
    return cases.custom(status=conditions(**{word: False}))


def bad_condition_reason(word):
    return obj("APIService", status=conditions(Available=(False, word)))


#: A function from a word to a cluster that has it -> the words that must then be in a finding or a note.
QUOTED = {
    # Warning events whose type the derivation does not see beside their reason.
    warning: """
        AnnotationIgnored AnnotationInvalid NotServed CIDRNotAvailable
        LimitsNotEnforced NoNodeNetworkRights CertificateExpired CertificateOverdueForRefresh""",
    waiting_state: """
        CreateContainerConfigError CreateContainerError DeviceUnavailable ErrImagePull ImageInspectError
        ImagePullBackOff InvalidImageName PostStartHookError RestartingAllContainers RunContainerError""",
    terminated_state: "ContainerCannotRun Error OOMKilled StartError",
    failed_pod: """
        Evicted Preempting Terminated NodeShutdown NodeAffinity NodePorts OutOf{} PodOSNotSupported TaintToleration
        PodOSSelectorNodeLabelDoesNotMatch SupplementalGroupsPolicyNotSupported SysctlForbidden
        UnexpectedAdmissionError VolumeAttachmentLimitExceeded""",
    failed_job: "BackoffLimitExceeded DeadlineExceeded FailedIndexes MaxFailedIndexesExceeded PodFailurePolicy",
    pod_condition_type: "DisruptionTarget AllContainersRestarting",
    pod_condition_reason: """
        DeletionByDeviceTaintManager DeletionByPodGC DeletionByTaintManager EvictionByEvictionAPI PreemptionByScheduler
        TerminationByKubelet RestartAllContainersStarted""",
    node_not_ready: "KubeletNotReady NodeStatusNeverUpdated NodeStatusUnknown",
    bad_when_true: "Conflicted Dangling Denied NodeResizeError NonStructuralSchema",
    bad_when_false: """
        AbleToScale Accepted Available Established KubernetesAPIApprovalPolicyConformant NamesAccepted Programmed Ready
        ResolvedRefs ScalingActive Scheduled""",
    bad_condition_reason: """
        EndpointsNotFound FailedDiscoveryCheck MissingEndpoints ServiceNotFound ServicePortError NotFound
        KindConflict ListKindConflict PluralConflict ShortNamesConflict SingularConflict NotAccepted Violations
        InvalidAnnotation InvalidCABundle
        MissingAnnotation UnapprovedAnnotation SignerValidationFailure MigrationFailed
        AmbiguousSelector FailedUpdateScale InvalidSelector ScalingDisabled FailedGet{}Metric InvalidMetricSourceType
        ApplyFailed ClusterNotReachable ClusterNotReady ClusterUnjoined ExceededQuota Invalid InvalidCredentials
        NoClusterFit NoClusterReady NoEffect NothingSelected RunsInHub UnknownCluster UnsupportedSelector
        WaitingForVolumes WrongCluster AddressNotUsable BackendNotFound HostnameConflict InvalidCertificateRef
        InvalidKind InvalidParameters InvalidRouteKinds ListenersNotValid NoMatchingListenerHostname NoMatchingParent
        NotAllowedByListeners PortUnavailable ProtocolConflict RefNotPermitted UnsupportedProtocol UnsupportedValue""",
}

#: Why a word needs no answer -> such words.
HARMLESS = {
    "it reports success or health": """
        Approved ApprovedAnnotation AutoApproved ClusterReady Complete Completed CompletionsReached ContentDeleted
        ContentHasNoFinalizers ContentRemoved DesiredWithinRange Found ImagesIntact InitialNamesAccepted
        InstanceDeletionCompleted InternalErrorResolved KubeletHasNoDiskPressure KubeletHasSufficientMemory
        KubeletHasSufficientPID KubeletReady MigrationCompleted MigrationSucceeded MinimumReplicasAvailable
        NewReplicaSetAvailable NoConflicts NodeHasNoDiskPressure NodeHasSufficientMemory NodeHasSufficientPID NodeReady
        ParsedGroupVersions Passed PodCompleted ReadyForNewScale ResourcesDiscovered Succeeded SucceededGetScale
        SucceededRescale Success SuccessCriteriaMet SuccessPolicy SufficientPods ValidMetricFound""",
    "it says where the machine reaches a load balancer": "StandInPort",
    "it reports a step of normal work": """
        Created DeletedLoadBalancer DeletingLoadBalancer DeploymentResumed DeploymentRollback Drained
        EnsuredLoadBalancer EnsuringLoadBalancer ExternalTrafficPolicy FileSystemResizeSuccessful FoundNewReplicaSet
        HealthCheckNodePort InstanceDeletionCheck Killing LoadBalancerSourceRanges LoadbalancerIP MigrationRunning
        MissingJob NeverEstablished NewReplicaSetCreated NoPodsUsingPVC NotScaledToZero PodUsingPVC Provisioning
        ProvisioningSucceeded PublishedPorts Pulled Pulling RegisteredNode ReplicaSetUpdated ResizeCompleted
        ResizeStarted Running SawCompletedJob
        ScalingReplicaSet StandingIn Started Starting SteppedBack StorageMigrating StorageVersionMigration{}
        SucceededDaemonPod SuccessfulAttachVolume SuccessfulCreate SuccessfulDelete SuccessfulRescale Successful{}
        TopologyAwareHintsEnabled Type Unused UpdatedLoadBalancer VolumeResizeSuccessful WorkloadsRemain""",
    "an autoscaler keeps to the pace or the minimum that it was given": """
        ScaleDownLimit ScaleDownStabilized ScaleUpLimit ScaleUpStabilized TooFewReplicas""",
    "it reports a DeviceTaintRule's progress": "EvictionInProgress NotStarted OtherEffect PodsPendingEviction",
    "it is an event about an object that is going, whose condition says the same": """
        DeletingNode DeviceTaintManagerEviction RemovingNode Shutdown TaintManagerEviction""",
    "it is not stored as a reason or the type of a condition": """
        Background Count DisruptionBudget ExitCode Hostname InPlacePodVerticalScalingInitContainers InternalIP Ki Merge
        Net NetworkReady Node NoExecute NonZeroExitCode OutOf Port RestartAllContainersOnContainerExits
        RestartContainer RuntimeReady Unknown""",
}


@pytest.fixture(scope="module")
def derived():
    return recorded.words()


def said(cluster):
    answer = ask(cluster)
    return " ".join([*answer.notes, *(f"{each.reason} {each.message}" for each in answer.findings)])


def test_every_recorded_word_is_read_quoted_or_harmless(derived):
    words, warnings = derived
    listed = {word for table in (READ, QUOTED, HARMLESS) for text in table.values() for word in text.split()}
    new = [f"{word} (in {', '.join(sorted(words[word]))})" for word in sorted(words.keys() - listed - warnings)]
    assert not new, (
        f"A component can record these, and nothing says what `why` does with them: {'; '.join(new)}.\n"
        "Add each to one table in tests/diagnosis/test_recorded.py: to HARMLESS if it reports success or normal work; "
        "to QUOTED, under the function that builds its kind of status, if it reports a fault; or to READ, under the "
        "rule that acts on it."
    )


def test_the_tables_name_rules_that_exist():
    assert READ.keys() <= RULES.keys()


@pytest.mark.parametrize("build", QUOTED, ids=lambda build: build.__name__)
def test_a_general_rule_quotes_the_word(build):
    assert [word for word in QUOTED[build].split() if word not in said(build(word))] == []


def test_every_warning_event_is_quoted(derived):
    assert [word for word in sorted(derived[1]) if word not in said(warning(word))] == []


def test_a_warning_is_quoted_beside_a_finding_that_does_not_cover_it():
    assert "LimitsNotEnforced" in said(warned(crashed(), "LimitsNotEnforced", "the message"))
    assert "the message" not in said(warned(crashed(), "BackOff", "the message"))


def test_the_derivation_follows_names_to_their_strings(tmp_path):
    source = """
        LATE = "ByConstant"
        def condition(kind, reason): ...
        def sync(events, obj, is_late, verb):
            events.event(obj, "Warning", "ByEvent", "a message")
            events.event(obj, "Normal", f"Did{verb}", "a message")
            condition("ByType", LATE if is_late else "ByChoice")
            obj["state"] = {"waiting": {"reason": "ByField"}, "kind": "Pod"}
            return "ByPair", f"it is {verb}"
    """
    (tmp_path / "component.py").write_text(textwrap.dedent(source))
    words, warnings = recorded.words(["component.py"], tmp_path)
    assert set(words) == {"ByConstant", "ByEvent", "Did{}", "ByType", "ByChoice", "ByField", "ByPair"}
    assert warnings == {"ByEvent"}

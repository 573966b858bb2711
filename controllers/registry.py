"""The table of all controllers, by the names that ``--controllers`` accepts."""

from collections.abc import Iterable
from dataclasses import dataclass
from importlib import import_module

from minik8s.controllers.loop import Loop


@dataclass(frozen=True, slots=True)
class Entry:
    """Describes one controller. It is skipped unless the resources in ``needs`` (``apiVersion/plural``) are served and
    ``flags`` are set.

    ``load`` imports its module: early for default controllers (:mod:`controllers.ahead`), otherwise on start.
    """

    name: str
    where: str
    needs: tuple[str, ...] = ()
    alias: str = ""
    on_by_default: bool = True
    flags: tuple[str, ...] = ()

    @property
    def account(self) -> str:
        """The service account that the controller runs as; empty for the manager's own identity."""
        return _ACCOUNTS.get(self.name, self.name)

    def load(self) -> type[Loop]:
        module, _, cls = self.where.partition(":")
        loop: type[Loop] = getattr(import_module(f"minik8s.controllers.{module}"), cls)
        return loop


#: Upstream's service account names, where they differ from the controller's name.
_ACCOUNTS = {
    "bootstrap-signer-controller": "bootstrap-signer",
    "certificatesigningrequest-approving-controller": "certificate-controller",
    "certificatesigningrequest-cleaner-controller": "certificate-controller",
    "certificatesigningrequest-signing-controller": "certificate-controller",
    "daemonset-controller": "daemon-set-controller",
    "endpoints-controller": "endpoint-controller",
    "endpointslice-mirroring-controller": "endpointslicemirroring-controller",
    "garbage-collector-controller": "generic-garbage-collector",
    "horizontal-pod-autoscaler-controller": "horizontal-pod-autoscaler",
    "node-ipam-controller": "node-controller",
    "node-lifecycle-controller": "node-controller",
    "persistentvolume-attach-detach-controller": "attachdetach-controller",
    "persistentvolume-binder-controller": "persistent-volume-binder",
    "persistentvolume-protection-controller": "pv-protection-controller",
    "persistentvolume-expander-controller": "expand-controller",
    "persistentvolumeclaim-protection-controller": "pvc-protection-controller",
    "pod-garbage-collector-controller": "pod-garbage-collector",
    "replicationcontroller-controller": "replication-controller",
    "resourceclaim-controller": "resource-claim-controller",
    "root-ca-certificate-publisher-controller": "root-ca-cert-publisher",
    "serviceaccount-controller": "service-account-controller",
    "serviceaccount-token-controller": "",  # only the manager's own role may issue tokens
    "taint-eviction-controller": "node-controller",
    "token-cleaner-controller": "token-cleaner",
}

_VOLUMES = ("v1/persistentvolumes", "v1/persistentvolumeclaims", "storage.k8s.io/v1/storageclasses")
_CSRS = ("certificates.k8s.io/v1/certificatesigningrequests",)
#: In the order in which they are started. The garbage collector is last: it also reads what the others watch.
LOOPS: tuple[Entry, ...] = (
    Entry("node-ipam-controller", "nodeipam:NodeIpamLoop", ("v1/nodes",), "nodeipam"),
    Entry("serviceaccount-controller", "serviceaccount:ServiceAccountLoop", ("v1/serviceaccounts",), "serviceaccount"),
    Entry(
        "root-ca-certificate-publisher-controller", "rootca:RootCaLoop", ("v1/configmaps",), "root-ca-cert-publisher"
    ),
    Entry("deployment-controller", "deployment.loop:DeploymentLoop", ("apps/v1/deployments",), "deployment"),
    Entry("replicaset-controller", "replicaset:ReplicaSetLoop", ("apps/v1/replicasets",), "replicaset"),
    Entry(
        "replicationcontroller-controller",
        "replicaset:ReplicationControllerLoop",
        ("v1/replicationcontrollers",),
        "replicationcontroller",
    ),
    Entry(
        "endpointslice-controller",
        "endpointslice:EndpointSliceLoop",
        ("discovery.k8s.io/v1/endpointslices",),
        "endpointslice",
    ),
    Entry(
        "endpointslice-mirroring-controller",
        "endpointslicemirroring:EndpointSliceMirroringLoop",
        ("v1/endpoints", "discovery.k8s.io/v1/endpointslices"),
        "endpointslicemirroring",
    ),
    Entry("endpoints-controller", "endpoints:EndpointsLoop", ("v1/endpoints",), "endpoint"),
    Entry("namespace-controller", "namespace:NamespaceLoop", ("v1/namespaces",), "namespace"),
    Entry(
        "statefulset-controller",
        "statefulset.loop:StatefulSetLoop",
        ("apps/v1/statefulsets", "apps/v1/controllerrevisions"),
        "statefulset",
    ),
    Entry(
        "daemonset-controller",
        "daemonset.loop:DaemonSetLoop",
        ("apps/v1/daemonsets", "apps/v1/controllerrevisions"),
        "daemonset",
    ),
    Entry("cronjob-controller", "cronjob.loop:CronJobLoop", ("batch/v1/cronjobs", "batch/v1/jobs"), "cronjob"),
    Entry("disruption-controller", "disruption:DisruptionLoop", ("policy/v1/poddisruptionbudgets",), "disruption"),
    Entry(
        "horizontal-pod-autoscaler-controller",
        "horizontalpodautoscaler.loop:HorizontalPodAutoscalerLoop",
        ("autoscaling/v2/horizontalpodautoscalers",),
        "horizontalpodautoscaling",
    ),
    Entry("job-controller", "job.loop:JobLoop", ("batch/v1/jobs",), "job"),
    Entry(
        "ttl-after-finished-controller",
        "ttlafterfinished:TtlAfterFinishedLoop",
        ("batch/v1/jobs",),
        "ttl-after-finished",
    ),
    Entry("node-lifecycle-controller", "nodelifecycle:NodeLifecycleLoop", ("v1/nodes",), "nodelifecycle"),
    Entry("taint-eviction-controller", "tainteviction:TaintEvictionLoop", ("v1/nodes",), "taint-eviction"),
    Entry("pod-garbage-collector-controller", "podgc:PodGcLoop", ("v1/pods",), "podgc"),
    Entry(
        "clusterrole-aggregation-controller",
        "clusterroleaggregation:ClusterRoleAggregationLoop",
        ("rbac.authorization.k8s.io/v1/clusterroles",),
        "clusterrole-aggregation",
    ),
    Entry("resourcequota-controller", "resourcequota:ResourceQuotaLoop", ("v1/resourcequotas",), "resourcequota"),
    Entry(
        "persistentvolume-binder-controller", "persistentvolumes.loop:BinderLoop", _VOLUMES, "persistentvolume-binder"
    ),
    Entry(
        "persistentvolume-attach-detach-controller",
        "attachdetach.loop:AttachDetachLoop",
        (*_VOLUMES[:2], "storage.k8s.io/v1/volumeattachments"),
        "attachdetach",
    ),
    Entry(
        "persistentvolume-expander-controller",
        "persistentvolumes.expander:ExpanderLoop",
        _VOLUMES[:2],
        "persistentvolume-expander",
    ),
    Entry("local-volume-provisioner", "persistentvolumes.local:LocalProvisionerLoop", (*_VOLUMES, "v1/nodes")),
    Entry(
        "ephemeral-volume-controller",
        "ephemeralvolumes:EphemeralVolumeLoop",
        ("v1/persistentvolumeclaims",),
        "ephemeral-volume",
    ),
    Entry(
        "resourceclaim-controller",
        "resourceclaims:ResourceClaimLoop",
        ("resource.k8s.io/v1/resourceclaims",),
        "resource-claim-controller",
    ),
    Entry(
        "device-taint-eviction-controller",
        "devicetaints:DeviceTaintLoop",
        ("resource.k8s.io/v1/devicetaintrules",),
    ),
    Entry(
        "persistentvolumeclaim-protection-controller",
        "volumeprotection:ClaimProtectionLoop",
        ("v1/persistentvolumeclaims",),
        "pvc-protection",
    ),
    Entry(
        "persistentvolume-protection-controller",
        "volumeprotection:VolumeProtectionLoop",
        ("v1/persistentvolumes",),
        "pv-protection",
    ),
    Entry(
        "serviceaccount-token-controller",
        "serviceaccounttokens:ServiceAccountTokenLoop",
        ("v1/secrets", "v1/serviceaccounts"),
        "serviceaccount-token",
        flags=("service_account_private_key_file",),
    ),
    Entry(
        "certificatesigningrequest-approving-controller", "certificates.approving:ApprovingLoop", _CSRS, "csrapproving"
    ),
    Entry(
        "certificatesigningrequest-signing-controller",
        "certificates.signing:SigningLoop",
        _CSRS,
        "csrsigning",
        flags=("cluster_signing_cert_file", "cluster_signing_key_file"),
    ),
    Entry("certificatesigningrequest-cleaner-controller", "certificates.cleaner:CleanerLoop", _CSRS, "csrcleaner"),
    Entry("bootstrap-signer-controller", "bootstrap.signer:SignerLoop", ("v1/secrets",), "bootstrapsigner", False),
    Entry("token-cleaner-controller", "bootstrap.cleaner:CleanerLoop", ("v1/secrets",), "tokencleaner", False),
    Entry(
        "storage-version-migrator-controller",
        "storagemigration:StorageMigrationLoop",
        ("storagemigration.k8s.io/v1/storageversionmigrations",),
    ),
    Entry("garbage-collector-controller", "garbagecollector.loop:GarbageCollectorLoop", (), "garbagecollector"),
)


class UnknownLoop(ValueError):
    """``--controllers`` names a controller that does not exist."""


def selected(flags: Iterable[str]) -> list[Entry]:
    """Return the controllers that ``--controllers`` enables: names or aliases, ``*`` for the defaults, ``-name`` to
    disable one.

    Raises :class:`UnknownLoop` for an unknown name.
    """
    flags = [flag for flag in flags if flag]
    known = {entry.name for entry in LOOPS} | {entry.alias for entry in LOOPS if entry.alias}
    for flag in flags:
        if flag != "*" and flag.removeprefix("-") not in known:
            raise UnknownLoop(f'"{flag.removeprefix("-")}" is not in the list of known controllers')

    def wanted(entry: Entry) -> bool:
        names = {entry.name, entry.alias} - {""}
        if names & set(flags):
            return True
        if any(f"-{name}" in flags for name in names):
            return False
        return "*" in flags and entry.on_by_default

    return [entry for entry in LOOPS if wanted(entry)]

"""The table of all controllers, by the names that ``--controllers`` accepts."""

from collections.abc import Iterable
from dataclasses import dataclass
from importlib import import_module

from minik8s.controllers.loop import BaseController


@dataclass(frozen=True, slots=True)
class ControllerDescriptor:
    """Describes one controller that the controller manager can run.

    - ``name``, ``alias``: its names in ``--controllers``.
    - ``class_path``: its class, as ``module:Class``.
    - ``needs``: the resources (``apiVersion/plural``) that must be served, or it is skipped.
    - ``flags``: the options that must be set, or it is skipped.

    ``load`` imports the class. Default controllers are imported early (:mod:`controllers.ahead`), others on start.
    """

    name: str
    class_path: str
    needs: tuple[str, ...] = ()
    alias: str = ""
    on_by_default: bool = True
    flags: tuple[str, ...] = ()

    @property
    def account(self) -> str:
        """The service account that the controller runs as; empty for the manager's own identity."""
        return _ACCOUNTS.get(self.name, self.name)

    def load(self) -> type[BaseController]:
        module, _, cls = self.class_path.partition(":")
        controller_class: type[BaseController] = getattr(import_module(f"minik8s.controllers.{module}"), cls)
        return controller_class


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
    "service-cidr-controller": "service-cidrs-controller",
    "serviceaccount-controller": "service-account-controller",
    "podcertificaterequest-cleaner-controller": "podcertificaterequestcleaner",
    "serviceaccount-token-controller": "",  # only the manager's own role may issue tokens
    "taint-eviction-controller": "node-controller",
    "token-cleaner-controller": "token-cleaner",
}

_VOLUMES = ("v1/persistentvolumes", "v1/persistentvolumeclaims", "storage.k8s.io/v1/storageclasses")
_CSRS = ("certificates.k8s.io/v1/certificatesigningrequests",)
#: In the order in which they are started. The garbage collector is last: it also reads what the others watch.
CONTROLLERS: tuple[ControllerDescriptor, ...] = (
    ControllerDescriptor("node-ipam-controller", "nodeipam:NodeIpamController", ("v1/nodes",), "nodeipam"),
    ControllerDescriptor(
        "serviceaccount-controller",
        "serviceaccount:ServiceAccountsController",
        ("v1/serviceaccounts",),
        "serviceaccount",
    ),
    ControllerDescriptor(
        "root-ca-certificate-publisher-controller",
        "rootca:RootCACertPublisher",
        ("v1/configmaps",),
        "root-ca-cert-publisher",
    ),
    ControllerDescriptor(
        "deployment-controller", "deployment.controller:DeploymentController", ("apps/v1/deployments",), "deployment"
    ),
    ControllerDescriptor(
        "replicaset-controller", "replicaset:ReplicaSetController", ("apps/v1/replicasets",), "replicaset"
    ),
    ControllerDescriptor(
        "replicationcontroller-controller",
        "replicaset:ReplicationManager",
        ("v1/replicationcontrollers",),
        "replicationcontroller",
    ),
    ControllerDescriptor(
        "endpointslice-controller",
        "endpointslice:EndpointSliceController",
        ("discovery.k8s.io/v1/endpointslices",),
        "endpointslice",
    ),
    ControllerDescriptor(
        "endpointslice-mirroring-controller",
        "endpointslicemirroring:EndpointSliceMirroringController",
        ("v1/endpoints", "discovery.k8s.io/v1/endpointslices"),
        "endpointslicemirroring",
    ),
    ControllerDescriptor("endpoints-controller", "endpoints:EndpointsController", ("v1/endpoints",), "endpoint"),
    ControllerDescriptor("namespace-controller", "namespace:NamespaceController", ("v1/namespaces",), "namespace"),
    ControllerDescriptor(
        "statefulset-controller",
        "statefulset.controller:StatefulSetController",
        ("apps/v1/statefulsets", "apps/v1/controllerrevisions"),
        "statefulset",
    ),
    ControllerDescriptor(
        "daemonset-controller",
        "daemonset.controller:DaemonSetController",
        ("apps/v1/daemonsets", "apps/v1/controllerrevisions"),
        "daemonset",
    ),
    ControllerDescriptor(
        "cronjob-controller", "cronjob.controller:CronJobController", ("batch/v1/cronjobs", "batch/v1/jobs"), "cronjob"
    ),
    ControllerDescriptor(
        "disruption-controller", "disruption:DisruptionController", ("policy/v1/poddisruptionbudgets",), "disruption"
    ),
    ControllerDescriptor(
        "horizontal-pod-autoscaler-controller",
        "horizontalpodautoscaler.controller:HorizontalController",
        ("autoscaling/v2/horizontalpodautoscalers",),
        "horizontalpodautoscaling",
    ),
    ControllerDescriptor("job-controller", "job.controller:JobController", ("batch/v1/jobs",), "job"),
    ControllerDescriptor(
        "ttl-after-finished-controller",
        "ttlafterfinished:TTLAfterFinishedController",
        ("batch/v1/jobs",),
        "ttl-after-finished",
    ),
    ControllerDescriptor(
        "node-lifecycle-controller", "nodelifecycle:NodeLifecycleController", ("v1/nodes",), "nodelifecycle"
    ),
    ControllerDescriptor(
        "taint-eviction-controller", "tainteviction:TaintEvictionController", ("v1/nodes",), "taint-eviction"
    ),
    ControllerDescriptor("pod-garbage-collector-controller", "podgc:PodGCController", ("v1/pods",), "podgc"),
    ControllerDescriptor(
        "clusterrole-aggregation-controller",
        "clusterroleaggregation:ClusterRoleAggregationController",
        ("rbac.authorization.k8s.io/v1/clusterroles",),
        "clusterrole-aggregation",
    ),
    ControllerDescriptor(
        "resourcequota-controller", "resourcequota:ResourceQuotaController", ("v1/resourcequotas",), "resourcequota"
    ),
    ControllerDescriptor(
        "persistentvolume-binder-controller",
        "persistentvolumes.controller:PersistentVolumeController",
        _VOLUMES,
        "persistentvolume-binder",
    ),
    ControllerDescriptor(
        "persistentvolume-attach-detach-controller",
        "attachdetach.controller:AttachDetachController",
        (*_VOLUMES[:2], "storage.k8s.io/v1/volumeattachments"),
        "attachdetach",
    ),
    ControllerDescriptor(
        "persistentvolume-expander-controller",
        "persistentvolumes.expander:ExpandController",
        _VOLUMES[:2],
        "persistentvolume-expander",
    ),
    ControllerDescriptor(
        "local-volume-provisioner", "persistentvolumes.local:LocalProvisioner", (*_VOLUMES, "v1/nodes")
    ),
    ControllerDescriptor(
        "ephemeral-volume-controller",
        "ephemeralvolumes:EphemeralVolumeController",
        ("v1/persistentvolumeclaims",),
        "ephemeral-volume",
    ),
    ControllerDescriptor(
        "resourceclaim-controller",
        "resourceclaims:ResourceClaimController",
        ("resource.k8s.io/v1/resourceclaims",),
        "resource-claim-controller",
    ),
    ControllerDescriptor(
        "device-taint-eviction-controller",
        "devicetaints:DeviceTaintEvictionController",
        ("resource.k8s.io/v1/devicetaintrules",),
    ),
    ControllerDescriptor(
        "persistentvolumeclaim-protection-controller",
        "volumeprotection:PVCProtectionController",
        ("v1/persistentvolumeclaims",),
        "pvc-protection",
    ),
    ControllerDescriptor(
        "persistentvolume-protection-controller",
        "volumeprotection:PVProtectionController",
        ("v1/persistentvolumes",),
        "pv-protection",
    ),
    ControllerDescriptor(
        "volumeattributesclass-protection-controller",
        "volumeprotection:VACProtectionController",
        ("storage.k8s.io/v1/volumeattributesclasses",),
    ),
    ControllerDescriptor(
        "serviceaccount-token-controller",
        "serviceaccounttokens:TokensController",
        ("v1/secrets", "v1/serviceaccounts"),
        "serviceaccount-token",
        flags=("service_account_private_key_file",),
    ),
    ControllerDescriptor(
        "certificatesigningrequest-approving-controller",
        "certificates.approver:CSRApprovingController",
        _CSRS,
        "csrapproving",
    ),
    ControllerDescriptor(
        "certificatesigningrequest-signing-controller",
        "certificates.signer:CSRSigningController",
        _CSRS,
        "csrsigning",
        flags=("cluster_signing_cert_file", "cluster_signing_key_file"),
    ),
    ControllerDescriptor(
        "certificatesigningrequest-cleaner-controller", "certificates.cleaner:CSRCleanerController", _CSRS, "csrcleaner"
    ),
    ControllerDescriptor(
        "podcertificaterequest-cleaner-controller",
        "certificates.podcleaner:PCRCleanerController",
        ("certificates.k8s.io/v1/podcertificaterequests",),
    ),
    ControllerDescriptor(
        "service-cidr-controller", "servicecidrs:ServiceCIDRController", ("networking.k8s.io/v1/servicecidrs",)
    ),
    ControllerDescriptor(
        "bootstrap-signer-controller",
        "bootstrap.signer:BootstrapSigner",
        ("v1/secrets",),
        "bootstrapsigner",
        on_by_default=False,
    ),
    ControllerDescriptor(
        "token-cleaner-controller",
        "bootstrap.cleaner:TokenCleaner",
        ("v1/secrets",),
        "tokencleaner",
        on_by_default=False,
    ),
    ControllerDescriptor(
        "storage-version-migrator-controller",
        "storagemigration:StorageVersionMigrator",
        ("storagemigration.k8s.io/v1/storageversionmigrations",),
    ),
    ControllerDescriptor(
        "garbage-collector-controller", "garbagecollector.controller:GarbageCollector", (), "garbagecollector"
    ),
)


class UnknownController(ValueError):
    """``--controllers`` names a controller that does not exist."""


def selected(flags: Iterable[str]) -> list[ControllerDescriptor]:
    """Return the controllers that ``--controllers`` enables: names or aliases, ``*`` for the defaults, ``-name`` to
    disable one.

    Raises :class:`UnknownController` for an unknown name.
    """
    flags = [flag for flag in flags if flag]
    known_names = {entry.name for entry in CONTROLLERS} | {entry.alias for entry in CONTROLLERS if entry.alias}
    for flag in flags:
        if flag != "*" and flag.removeprefix("-") not in known_names:
            raise UnknownController(f'"{flag.removeprefix("-")}" is not in the list of known controllers')

    def is_enabled(entry: ControllerDescriptor) -> bool:
        names = {entry.name, entry.alias} - {""}
        if names & set(flags):
            return True
        if any(f"-{name}" in flags for name in names):
            return False
        return "*" in flags and entry.on_by_default

    return [entry for entry in CONTROLLERS if is_enabled(entry)]

"""The released booleans of ``Spec`` and ``UpOptions``. Our own code uses ``config`` and the variants."""

from minik8s.cluster.state.spec import Configured


class Modes(Configured):
    """Holds the properties that the table of renames adds to ``Configured``."""

    @property
    def uses_compose(self) -> bool:
        return "compose" in self.settings

    @property
    def has_kubeadm_layout(self) -> bool:
        return "layout" in self.settings

    @property
    def has_addon_pods(self) -> bool:
        return "addon-pods" in self.settings

    @property
    def has_external_etcd(self) -> bool:
        return "store-elsewhere" in self.settings

    @property
    def has_upstream_binaries(self) -> bool:
        return "upstream" in self.settings

    @property
    def has_custom_subnet(self) -> bool:
        return "subnet" in self.settings

    @property
    def has_custom_pod_subnet(self) -> bool:
        return "pod-subnet" in self.settings

    @property
    def has_service_subnet(self) -> bool:
        return "service-subnet" in self.settings

    @property
    def has_hollow_settings(self) -> bool:
        return "hollow" in self.settings

    @property
    def has_synced_settings(self) -> bool:
        """Whether this machine has ever agreed with the settings in the cluster's store."""
        return "synced" in self.settings

    @property
    def is_from_kind(self) -> bool:
        return "kind" in self.settings

    @property
    def is_origin(self) -> bool:
        """Whether this machine created a cluster that others may join."""
        return "machines" in self.settings

    @property
    def is_worker(self) -> bool:
        return self.host_is_node and "members" not in self.settings["joined"]

    @property
    def has_store_address(self) -> bool:
        """Whether this machine is the origin, and has an address for other control planes."""
        return "store" in self.settings

    @property
    def host_is_node(self) -> bool:
        """Whether this machine is itself a node among several machines, as ``mk8s join`` lays it out.

        Its kubelet and proxy then run in its own network namespace, and ``settings["joined"]`` has its addresses.
        Otherwise its nodes are behind the cluster's bridge, where the gateway is too. This gives no machine authority.
        """
        return "joined" in self.settings

    @property
    def admits_machines(self) -> bool:
        """Whether other machines may be part of the cluster: it has made a token, or this machine has joined it."""
        return self.is_origin or self.host_is_node

    @property
    def admits_control_planes(self) -> bool:
        """Whether other control planes may be part of the cluster, and so reach this machine's store members."""
        return self.has_store_address or self.host_is_node

    @property
    def has_wireguard_address(self) -> bool:
        return self.host_is_node and "wireguard" in self.settings["joined"]

    @property
    def is_promoted(self) -> bool:
        """Whether this is a joined control plane that has no learner in the store."""
        return self.host_is_node and "votes" in self.settings["joined"]

    @property
    def sets_flags(self) -> bool:
        """Whether the components' flags are given, as every cluster file gives them, even if there are none."""
        return "flags" in self.settings

"""The commands and settings that are not in the model, by the reason. ``test_completeness.py`` asks for every other."""

#: Reason -> commands of ``mk8s``. Each stands for its subcommands too.
COMMANDS = {
    "It changes no cluster.": """
        api-resources api-versions attach auth clusters cluster-info completion config describe diff envtest events
        explain get kuberc kustomize logs plugin port-forward proxy test top version wait why image+cache
        federation+get scenario+simulate
    """,
    "It is kubectl's, and only sends requests like apply. tests/cli compares it with kubectl.": """
        annotate autoscale certificate cordon cp create debug edit exec expose label patch replace rollout run scale
        set taint apply+edit-last-applied apply+set-last-applied apply+view-last-applied
    """,
    "It only sends requests, and its own tests run it.": "dashboard scenario+run trace federation+rebalance",
    "It works on clusters of its own, which its own tests create and remove.": "learn operator+check",
    "It needs a terminal until the user ends it. tests/e2e/test_dev.py runs it.": "dev",
}

#: Reason -> fields of ``Spec`` and of ``ClusterConfig``.
SETTINGS = {
    "It is no setting, but holds others or what a newer release stored.": "config unknown",
    "It needs an engine, and minutes for a life. tests/e2e/journey and test_halfway.py run Compose.": "compose",
    "The feature docker sets it, and tests/e2e/test_engines.py names a containerd of the user's.": "endpoint",
    "It needs upstream's binaries, which a life cannot download.": "upstream",
    "It follows the host's programs. tests/e2e has test_only_nft.py and test_bare_host.py.": "iptables nftables",
    "Pods run only once the user has installed a network. tests/e2e/test_own_cni.py does.": "own_cni pod_subnet",
    "Only the test fixtures set it, for their temporary clusters.": "fault_injection",
    "Only the GitHub action sets it, for a cluster that lasts one job.": "registry_host registry_refuses_deletion",
    "Only a kubeadm patch sets it, and it is stored and applied with flags.": "replaced_flags",
}

#: Reason -> flags of ``up``.
FLAGS = {
    "The model gives that setting in the cluster file.": "layout listen",
    "It belongs to a setting that is listed above, or to the TLS of an external etcd.": """
        container-runtime-endpoint etcd-cafile etcd-certfile etcd-keyfile kubernetes-version provider upstream
    """,
    "It is stored and applied with a flag of the model.": """
        hollow-cpu-usage hollow-crash-rate hollow-memory-usage hollow-start-time hollow-taint registry-port
    """,
    "It is not stored, and only says what this one command does.": "dry-run filename no-wait timeout",
    "It needs systemd. tests/e2e/test_boot.py and the guest run it.": "boot",
}


def listed(omissions):
    return {name.replace("+", " ") for names in omissions.values() for name in names.split()}

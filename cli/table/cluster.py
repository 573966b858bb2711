"""Commands about the cluster itself and its nodes."""

from minik8s.cli.table.row import (
    ALL,
    CHUNKS,
    DRY_RUN,
    EVERYWHERE,
    FIELDS,
    FILES,
    OUTPUT,
    SELECTOR,
    TEMPLATE,
    VALIDATE,
    Command,
    manager,
)

_USAGE = """
    --no-headers=false: no header line
    --sort-by='': the greediest first, by cpu or memory
    --use-protocol-buffers=true: accepted; it comes as JSON
"""

#: kubectl has none of these: they make and end the cluster.
LOCAL = (
    Command("up", "local.lifecycle:up", "Start a cluster, wait until it is usable, apply manifests", flags=None),
    Command("down", "local.lifecycle:down", "Stop it; its data stay unless --purge", flags=None),
    Command("upgrade", "local.upgrade:main", "Have this version of minik8s take over a running cluster", flags=None),
    Command("status", "local.lifecycle:status", "Every process, its pid, port, health and memory", flags=None),
    Command("doctor", "local.doctor:main", "Check this machine: what a cluster would lack, and the fix", flags=None),
    Command("with", "local.temporary:main", "Run a command with a cluster of its own, which ends with it", flags=None),
    Command("envtest", "envtest.assets:main", "Write a directory for KUBEBUILDER_ASSETS, for Go suites", flags=None),
    Command("snapshot", "", "Keep all objects of a cluster, and go back to them"),
    Command("snapshot save", "local.snapshot:save", "Keep all objects as they are now", flags=None),
    Command("snapshot restore", "local.snapshot:restore", "Go back to them; pods that are gone run again", flags=None),
    Command("snapshot ls", "local.snapshot:ls", "Name the snapshots of a cluster", flags=None),
    Command("snapshot rm", "local.snapshot:rm", "Remove a snapshot", flags=None),
    Command("node", "", "Give a cluster one more node on this machine, or take one away"),
    Command("node add", "local.nodes:add", "One more node", flags=None),
    Command("node remove", "local.nodes:remove", "Drain a node, and remove all of it", flags=None),
    Command("join", "local.join:join", "Make this machine a node of a cluster on another one", flags=None),
    Command("token", "", "Tokens by which other machines join"),
    Command("token create", "local.join:create", "Make one, and tell what to type there", flags=None),
    Command("token list", "local.join:list_", "Show them", flags=None),
    Command("token delete", "local.join:delete", "Take one back", flags=None),
    Command("test", "check:main", "Run the project's whole test suite", flags=None),
)

MANAGEMENT = (
    Command("cluster-info", "cmd.apiresources:cluster_info", "Display cluster information"),
    Command(
        "cluster-info dump",
        "cmd.clusterinfo:dump",
        "Dump relevant information for debugging and diagnosis",
        "",
        f"""
        {EVERYWHERE}{TEMPLATE}
        --namespaces=[,]: these namespaces (default: the current one and kube-system)
        -o, --output='json': json or yaml
        --output-directory='': into files below this folder
        --pod-running-timeout=20s: accepted; of a pod that does not run there is no log
        """,
        "mk8s cluster-info dump --output-directory=/tmp/cluster",
    ),
    Command(
        "cordon", "cmd.drain:cordon", "Mark node as unschedulable", "NODE", SELECTOR + DRY_RUN, "mk8s cordon node-1"
    ),
    Command(
        "uncordon", "cmd.drain:uncordon", "Mark node as schedulable", "NODE", SELECTOR + DRY_RUN, "mk8s uncordon node-1"
    ),
    Command(
        "drain",
        "cmd.drain:drain",
        "Drain node in preparation for maintenance",
        "NODE",
        f"""
        {SELECTOR}{DRY_RUN}{CHUNKS}
        --delete-emptydir-data=false: pods with emptyDir volumes too; their data is lost
        --disable-eviction=false: delete instead of evicting: disruption budgets do not count
        --force=false: pods without a controller too; nobody replaces them
        --grace-period=-1: seconds to end gracefully (-1: as the pod says)
        --ignore-daemonsets=false: leave the pods of DaemonSets where they are
        --pod-selector='': only the pods that match
        --skip-wait-for-delete-timeout=0: leave out pods that should have been gone for so many seconds (0: none)
        --timeout=0s: longest wait, such as 60s (0: none)
        """,
        """
        mk8s drain node-1 --ignore-daemonsets
        mk8s drain node-1 --force --delete-emptydir-data --grace-period=10
        """,
    ),
    Command("certificate", "", "Modify certificate resources"),
    *(
        Command(
            f"certificate {verb}",
            "cmd.auth:decide",
            f"{verb.capitalize()} a certificate signing request",
            "(-f FILENAME | NAME)",
            f"{FILES}{OUTPUT}\n--force=false: even when it was decided so before",
        )
        for verb in ("approve", "deny")
    ),
    Command(
        "taint",
        "cmd.label:taint",
        "Update the taints on one or more nodes",
        "NODE NAME KEY_1=VAL_1:TAINT_EFFECT_1 ... KEY_N=VAL_N:TAINT_EFFECT_N",
        f"{SELECTOR}{ALL}{OUTPUT}{DRY_RUN}{VALIDATE}{manager('kubectl-taint')}\n--overwrite=false: replace taints that exist",
        """
        mk8s taint nodes node-1 dedicated=us:NoSchedule
        mk8s taint nodes node-1 dedicated-
        """,
    ),
    Command("top", "", "Display resource (CPU/memory) usage"),
    Command(
        "top node",
        "cmd.top:nodes",
        "Display resource (CPU/memory) usage of nodes",
        "[NAME | -l label]",
        f"""
        {SELECTOR}{_USAGE}
        --show-capacity=false: shares of what the nodes have, not of what pods may use
        """,
    ),
    Command(
        "top pod",
        "cmd.top:pods",
        "Display resource (CPU/memory) usage of pods",
        "[NAME | -l label]",
        f"""
        {SELECTOR}{FIELDS}{EVERYWHERE}{_USAGE}
        --containers=false: each container of a pod for itself
        --sum=false: what all together use, at the end
        """,
    ),
)

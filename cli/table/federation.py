"""Declares the flags and help of the ``mk8s federation`` subcommands."""

from minik8s.cli.table.row import ALL_NAMESPACES, FIELDS, OUTPUT, SELECTOR, Command

FEDERATION = (
    Command("federation", "", "Spread workloads from this cluster, the hub, over member clusters"),
    Command(
        "federation join",
        "federation.join:join",
        "Register a member: the local cluster NAME, or any Kubernetes in a kubeconfig",
        "NAME",
        """
        --adopt='': ID of a hub that is gone: take over its copies in the member, and remove its account
        --cluster-context='': the member's context in its kubeconfig (default: the current one)
        --cluster-kubeconfig='': kubeconfig with an administrator of the member; it is not stored
        --timeout=60s: how long to wait for the member to be Ready (0: no limit)
        """,
        """
        mk8s up && mk8s up --name east && mk8s federation join east
        mk8s federation join prod --cluster-kubeconfig ~/.kube/config --cluster-context prod
        mk8s federation join east --cluster-name hub     # if the hub is not the cluster 'default'
        """,
    ),
    Command(
        "federation unjoin",
        "federation.join:unjoin",
        "Remove a member: move its replicas, then delete its copies and the hub's access",
        "NAME",
        """
        --force=false: remove the member even if that stops workloads, or it cannot be cleaned up
        --timeout=60s: how long to wait for the move and the clean-up (0: no limit)
        """,
    ),
    Command(
        "federation rebalance",
        "federation.rebalance:rebalance",
        "Move workloads to where their policies want them, even away from their volumes",
        "(TYPE NAME... | TYPE/NAME...)",
        """
        --timeout=60s: how long to wait for the add-on's decision (0: no limit)
        """,
        """
        mk8s federation rebalance statefulset/db         # moved replicas start on other volumes: no data is copied
        """,
    ),
    Command(
        "federation get",
        "federation.get:get",
        "List objects across the members",
        "TYPE[.VERSION][.GROUP][/NAME] [NAME...] [-l label]",
        f"""
        {SELECTOR}{FIELDS}{ALL_NAMESPACES}{OUTPUT}
        -C, --clusters=[,]: ask only these members
        -L, --label-columns=[,]: add a column for each of these labels
        --no-headers=false: omit the header line
        --show-labels=false: add a column with all labels
        --timeout=5s: how long to wait for a member's first response (0: no limit)
        """,
        """
        mk8s federation get pods -o wide
        mk8s federation get deployments,services -A -l app=web
        mk8s federation get nodes -C east,west
        """,
    ),
)

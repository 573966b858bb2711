"""Declares the flags and help of ``mk8s why``, and of the commands that break a local cluster on purpose."""

from minik8s.cli.table.row import ALL_NAMESPACES, FILES, SELECTOR, Command

_CLUSTER = "\n--name='': name of the cluster (default: the running one)\n"

WHY = (
    Command(
        "why",
        "cmd.why:why",
        "Explain what is not working, and what to do about it",
        "[TYPE/NAME ... | TYPE [NAME ...] | URL | -f FILENAME]",
        f"""{FILES}{SELECTOR}{ALL_NAMESPACES}
        --exit-code=false: exit with code 3 if anything is wrong
        --from='': follow a request from this pod or workload, given as [NAMESPACE/]TYPE/NAME
        --request=false: also send one GET to the application, at the end of the request's path
        -o, --output='': format: json (default: text)
        """,
        """
        mk8s why                                     # everything that is wrong in the namespace
        mk8s why -A --exit-code                      # in the cluster, for CI
        mk8s why pod/web-0
        mk8s why http://shop.example/cart            # one request, hop by hop
        mk8s why service/web --from pod/client
        mk8s why service/web -o json
        mk8s why deployments                         # each Deployment in the namespace
        mk8s why -f shop.yaml
        """,
    ),
)

FAULTS = (
    Command(
        "dev",
        "local.dev:dev",
        "Run a component of the cluster in this terminal, from your source, to change or debug it",
        "COMPONENT",
        f"""{_CLUSTER}-w, --watch=false: restart it whenever a source file is saved
        --debug-port=0: let an editor attach with debugpy on this port (default: breakpoints stop in pdb)
        """,
        """
        mk8s dev scheduler --watch                   # Ctrl-C hands it back
        mk8s dev kubelet-node-1 --debug-port 5678
        """,
    ),
    Command(
        "kill",
        "local.faults:kill",
        "Crash a component of the cluster; the supervisor restarts it",
        "COMPONENT ...",
        _CLUSTER,
        """
        mk8s kill scheduler                          # mk8s status lists the components
        mk8s kill etcd-1 kubelet-node-1
        """,
    ),
    Command(
        "pause",
        "local.faults:pause",
        "Freeze a component of the cluster until it is resumed",
        "COMPONENT ...",
        _CLUSTER,
        "mk8s pause controllers",
    ),
    Command(
        "resume",
        "local.faults:resume",
        "Let paused components run again",
        "[COMPONENT ...]",
        _CLUSTER,
        """
        mk8s resume controllers
        mk8s resume                                  # all that are paused
        """,
    ),
    Command(
        "partition",
        "local.faults:partition",
        "Cut a node off from the network, or reconnect it",
        "(NODE ... | --heal [NODE ...])",
        f"{_CLUSTER}--heal=false: reconnect the nodes (default: all that are partitioned)",
        """
        mk8s partition node-2
        mk8s partition --heal node-2
        """,
    ),
)

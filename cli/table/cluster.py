"""Declares the flags and help of the commands that manage local clusters, nodes and certificates."""

from minik8s.cli.table.row import (
    ALL,
    ALL_NAMESPACES,
    CHUNKS,
    DRY_RUN,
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
    --no-headers=false: omit the header line
    --sort-by='': sort by cpu or memory, highest first
    --use-protocol-buffers=true: accepted for compatibility; metrics are always fetched as JSON
"""

_NAME = "--name=None: name of the cluster (default: the running one)\n"
_LIST_PHASES = "--dry-run=false: run the checks and list the phases, without changing the cluster\n"
#: The flags that ``up`` and ``with`` share.
CLUSTER = """
    --nodes=None <N>: number of nodes (default: 1; 0: control plane only)
    --hollow-nodes=None <N>: number of hollow nodes, whose pods only pretend to run
    --hollow-start-time=None <DURATION>: how long a container takes to start there (default: 0s)
    --hollow-crash-rate=None <RATE>: crashes per container and hour there (default: 0)
    --hollow-cpu-usage=None <AMOUNT>: CPU of a container there: 250m, or 80% of its request (default: 10m)
    --hollow-memory-usage=None <AMOUNT>: memory of a container there, likewise (default: 32Mi)
    --hollow-taint=None <true|false>: keep pods off hollow nodes unless they tolerate minik8s.io/hollow \
(default: if there are real nodes)
    --etcd=None <N|URLS>: number of store members (1, 3, 5 or 7; default: 1), or external etcd URLs: \
https://10.0.0.5:2379,...
    --etcd-cafile=None <FILE>: CA of the external etcd
    --etcd-certfile=None <FILE>: client certificate for it
    --etcd-keyfile=None <FILE>: key of that certificate
    --apiservers=None <N>: number of API servers (default: 1)
    --runtime=None <native|docker|containerd>: container runtime (default: native)
    --container-runtime-endpoint=None <SOCKET>: use an existing containerd or CRI-O, such as \
unix:///run/containerd/containerd.sock (default: start one)
    --provider=None <supervisor|compose>: what runs the components (default: supervisor; for up, compose where only \
Docker can run pods)
    --layout=None <kubeadm>: give each node its own files, and run the control plane, the proxy and DNS in pods
    --upstream=[] <COMPONENT=PATH>: run this upstream binary as apiserver, scheduler, controllers, kubelet or proxy, \
or on one node as kubelet-NODE or proxy-NODE; an empty PATH selects minik8s's own again
    --kubernetes-version=None <VERSION>: download upstream's control plane of this version, such as 1.33 or v1.33.4, \
and run it with our nodes
    --subnet=None <CIDR>: the /16 of nodes and pods (default: 10.64.0.0/16 if free)
    --service-cidr=None <CIDR>: the range of a new cluster's Services (default: 10.96.0.0/16 if free)
    --api-port=None <PORT>: port of the API server (default: 6443 if free)
    -f, --filename=[] <MANIFEST>: apply this manifest once the cluster is ready
    --config=None <FILE>: cluster configuration file (-: standard input); see docs/user/configuration.md
    --timeout=None <DURATION>: how long to wait (default, or 0: until there has been no progress for 2m)
    --no-wait=false: do not wait for the workloads of -f to start
"""
#: The flags that ``with`` and ``envtest`` share.
FAULTS = """
    --faults=None <[SEED]>: disturb {what} with random faults that a real cluster can produce
    --fault-kinds=None <KIND,...>: the faults to inject: delay, close, expire, stale, conflict, throttle, timeout, \
watch (the first three) or all (default: {kinds})
    --fault-rates=None <KIND=CHANCE,...>: also inject these faults, with these chances from 0 to 1 instead of their \
default ones
    --fault-spare=None <CLIENT,...>: user names or starts of User-Agents that get no faults; empty for none \
(default: kubectl,mk8s)
"""
_SNAPSHOT = "snapshot='' <NAME>: name of the snapshot"

#: Commands that kubectl does not have.
LOCAL = (
    Command(
        "up",
        "local.lifecycle:up",
        "Start a cluster, wait until it is ready, and apply manifests",
        description="Create, resume or extend a cluster, and wait until it is ready.\n\n"
        "Examples:\n  mk8s up -f examples/01-hello.yaml\n  mk8s up --name big --nodes 3 --etcd 3",
        flags=f"""
        --name=None: name of the cluster (default: default)
        --listen=[] <HOST>: host name or address for remote access to the API server
        --publish-services=None <BOOLEAN>: let Ingresses, LoadBalancer Services and NodePorts answer at every \
machine's own address; needs --listen
        --boot=false: start the cluster at every system boot (systemd)
        --merge-kubeconfig=false: also add the cluster to your own kubeconfig
        {_LIST_PHASES}{CLUSTER}""",
    ),
    Command(
        "down",
        "local.lifecycle:down",
        "Stop a cluster, keeping its data unless --purge is set",
        description="Stop a cluster and undo its changes to this machine. Its data is kept. "
        "A machine that joined stays in its cluster, and up resumes it.",
        flags=f"""{_NAME}
        --purge=false: also delete its data, certificates and logs; any cluster but default needs --name. \
A joined machine first leaves its cluster
        --leave=false: take a joined machine out of its cluster: evict all its pods, and set its data aside
        --keep-data=false: only stop, which is the default
        --keep-boot=false: keep the boot unit that up --boot installed
        --grace-period=None <DURATION>: the most time that pods get to stop; 0 kills them at once \
(default: each pod's own grace period, with --purge 0)
        """,
    ),
    Command(
        "upgrade",
        "local.upgrade:main",
        "Upgrade a running cluster to this version of minik8s",
        description="Upgrade a running cluster to this version of minik8s, one process at a time. Pods keep running "
        "and the API stays available. Run it with the new version's mk8s, or with the old one's to roll back. Run it "
        "on every machine of the cluster.",
        flags=f"{_NAME}{_LIST_PHASES}--timeout=2m <DURATION>: how long to wait for each process (default: 2m)",
    ),
    Command(
        "status",
        "local.lifecycle:status",
        "Show each cluster process with its PID, address, health and memory",
        description="Show every process and node of a cluster. The exit code is 0 only if all are healthy.",
        flags=f"{_NAME}-o, --output=None <json>: machine-readable output format",
    ),
    Command(
        "doctor",
        "local.doctor:main",
        "Check whether this machine can run a cluster, and suggest fixes",
        description="Check which cluster features this machine supports, "
        "and print the command that fixes each problem.",
        flags="""
        --runtime=None <native|docker|containerd>: the runtime to check (default: native)
        --container-runtime-endpoint='' <SOCKET>: as for mk8s up
        --strict=false: exit with 1 for warnings, too
        --fix=false: show the commands that set this machine up, ask, and run them through one sudo
        --apparmor-profile=false: print a profile that allows user namespaces (Ubuntu 24.04)
        """,
    ),
    Command(
        "with",
        "local.temporary:main",
        "Run a command against a temporary cluster",
        "[flags] -- COMMAND [ARGUMENT...]",
        description="Start a cluster, run COMMAND with KUBECONFIG set to it, remove the cluster, and exit with the "
        "command's exit code.",
        flags=FAULTS.format(what="the command's requests and watches", kinds="all") + CLUSTER,
    ),
    Command(
        "envtest",
        "envtest.assets:main",
        "Write a KUBEBUILDER_ASSETS directory for Go test suites",
        description="Write the programs that controller-runtime's envtest starts, and print their directory.\n\n"
        'Example: KUBEBUILDER_ASSETS="$(mk8s envtest)" go test ./...',
        flags="""
        --controllers=false: also run the controller manager and the scheduler
        --node=false: also run a node, so that pods run; implies --controllers
        --bin-dir=None: where to write them (default: below $MK8S_HOME/.envtest)
        """
        + FAULTS.format(what="the suite's watches", kinds="watch"),
        flag_error_code=2,
    ),
    Command("kind", "kind.main:main", "Run a command line of kind, or install a kind that does", flags=None),
    Command("operator", "", "Test an operator that is written in any language"),
    Command(
        "operator check",
        "local.operator:check",
        "Find an operator's bugs with crashes, failed writes, old views and missed events, on temporary clusters",
        "[-- COMMAND [ARGUMENT...]]",
        """
        --setup=[]: manifests or a kustomization to apply before the operator starts; may be repeated
        --apply=[]: the samples, which are created, changed field by field, and deleted; may be repeated
        --steps='': file with the steps to take instead, after the samples are created
        --deployment='': the setup's Deployment that is the operator (default: the one with a role binding)
        --accept='': file with the identities of findings that do not fail the check
        --budget=5m: how long the check may take
        --resume='': an earlier report of --json; explore only the fault points that have not passed there
        --settle=5s: how long nothing must change until the operator counts as done with a step
        --timeout=70s: how long the operator gets to recover from a fault
        --jobs=0: runs at a time (default: three for each CPU)
        --seed=0: decides the order of the fault points, and which writes fail with 500 and which with 503
        --only=[]: check only this fault point, as a report names it, or none with 'undisturbed'; may be repeated
        --host-network=false: let COMMAND use this machine's network, one run at a time
        --in-cluster=false: give COMMAND a Pod's token and $KUBERNETES_SERVICE_HOST even with --host-network
        --json='': file to write the report to as JSON
        --junit='': file to write the report to as JUnit XML
        """,
        """
        mk8s operator check --setup config/crd --apply config/samples -- ./bin/manager
        mk8s operator check --setup config/default --apply config/samples -- ./bin/manager   # with webhooks and RBAC
        mk8s operator check --setup config/default --apply config/samples --junit check.xml  \
# run the Deployment's image
        """,
        flag_error_code=2,  # 1 means findings
    ),
    Command("snapshot", "", "Save and restore all API objects of a cluster"),
    Command(
        "snapshot save",
        "local.snapshot:save",
        "Save all API objects to a named snapshot",
        description="Save all API objects of a running cluster to a snapshot. It never replaces one.",
        argument=_SNAPSHOT,
        flags=_NAME,
    ),
    Command(
        "snapshot restore",
        "local.snapshot:restore",
        "Restore all API objects from a snapshot",
        description="Restore all API objects from a snapshot, also into a stopped or damaged cluster. Deleted pods "
        "start again shortly; volume contents are not restored.",
        argument=_SNAPSHOT,
        flags=f"{_NAME}{_LIST_PHASES}--key=[]: restore only this key of the store, such as that of a corrupt object; "
        "may be repeated",
    ),
    Command(
        "snapshot ls",
        "local.snapshot:ls",
        "List the snapshots of a cluster",
        description="List the snapshots of a cluster, one per line.",
        flags=_NAME,
    ),
    Command(
        "snapshot rm",
        "local.snapshot:rm",
        "Delete a snapshot",
        description="Delete a snapshot.",
        argument=_SNAPSHOT,
        flags=_NAME,
    ),
    Command("backup", "", "Save a whole cluster to a file, volumes included, and restore it"),
    Command(
        "backup save",
        "local.recovery:save",
        "Save a cluster's objects, volumes and keys to a file",
        description="Save a cluster's objects, volumes, keys and settings to a file.",
        argument="file='' <FILE>: the file to create, a gzipped tar archive",
        flags=_NAME,
    ),
    Command(
        "backup restore",
        "local.recovery:restore",
        "Make a cluster from a backup",
        description="Make a stopped cluster from a file that mk8s backup save wrote.",
        argument="file='' <FILE>: the backup",
        flags=f"""
        --name=None: name of the cluster to make (default: that of the saved one)
        {_LIST_PHASES}
        --replace=false: stop a cluster of that name, and move it aside
        """,
    ),
    Command("store", "", "Find and repair damage in a cluster's store"),
    Command(
        "store check",
        "local.recovery:check",
        "Name damaged members and corrupt objects",
        description="Name damaged members, corrupt objects and whatever stops writes. "
        "Exit with 0 only if there is none.",
        flags=_NAME,
    ),
    Command(
        "store repair",
        "local.recovery:repair",
        "Replace damaged members",
        description="Replace store members that are damaged, or that the others went on without.",
        flags=f"{_NAME}--from='' <MEMBER>: give this member's data to all; or the client URL of a member on another "
        "machine, to copy from",
    ),
    Command(
        "store compact",
        "local.recovery:compact",
        "Free a store that has reached its quota",
        description="Drop the store's history, return its space, and lift the alarm of a full store. "
        "No object changes.",
        flags=_NAME,
    ),
    Command(
        "store reset",
        "local.recovery:reset",
        "Recover from a lost quorum with this machine's data",
        description="After the store has lost its quorum for good, go on with this machine's data alone.",
        flags=_NAME,
    ),
    Command(
        "store delete",
        "local.recovery:delete",
        "Delete corrupt objects",
        description="Delete corrupt objects from the store.",
        argument="keys=[] <KEY>: a key that mk8s store check names",
        flags=_NAME,
    ),
    Command(
        "rotate-ca",
        "local.recovery:rotate_ca",
        "Replace all CAs and the service-account key after a leak",
        description="Replace all CAs and the service-account key, which ends every certificate and token. The cluster "
        "restarts with its objects and volumes, and its other machines must join again.",
        flags=_NAME + _LIST_PHASES,
    ),
    Command("node", "", "Add, remove or log in to nodes on this machine"),
    Command(
        "node add",
        "local.nodes:add",
        "Add a node on this machine to a running cluster",
        description="Add a node on this machine to a running cluster, and wait until it is Ready.",
        flags=_NAME + _LIST_PHASES,
    ),
    Command(
        "node remove",
        "local.nodes:remove",
        "Drain a node and remove it from the cluster",
        description="Drain a node, remove it from the running cluster, and delete its data from this machine. "
        "Given a node of a lost machine, remove that machine, with its store members and its other nodes.",
        argument="node='' <NODE>:",
        flags=f"""{_NAME}{_LIST_PHASES}
        --force=false: remove it even if that deletes volumes, emptyDirs or pods without a controller
        --timeout='2m' <DURATION>: how long to wait for the drain (default: 2m)
        """,
    ),
    Command(
        "node shell",
        "local.nodes:shell",
        "Open a shell or run a command on a node",
        "NODE [flags] [-- COMMAND [ARGUMENT...]]",
        description="Open a shell, or run COMMAND, in the network and file system of a node.",
        argument="node='' <NODE>:",
        flags=_NAME,
    ),
    Command(
        "node cp",
        "local.nodes:copy",
        "Copy a file or directory to a node",
        description="Copy a file or directory of this machine to a node, where the hostPath volumes of pods find it.",
        argument="source='' <SOURCE>: the file or directory; DIRECTORY/. stands for its contents\n"
        "--destination='' <NODE:PATH>: the node, and the path on it",
        flags=_NAME,
    ),
    Command(
        "join",
        "local.join:join",
        "Join this machine to a cluster that runs on another machine",
        description="Join this machine to a cluster on another machine. "
        "Without an address, resume the node that joined earlier.",
        argument="server=None <ADDRESS:PORT>: address of the cluster's API server",
        flags=f"""
        --name='default': name of the cluster (default: default)
        {_LIST_PHASES}
        --token=None: bootstrap token from mk8s token create
        --discovery-token-ca-cert-hash=[] <sha256:HASH>: expected hash of the cluster CA's public key
        --control-plane=false: also run the control plane, and a store member unless etcd is external
        --certificate-key='' <KEY>: with --control-plane: decrypts the CA keys
        --node-name=None: name of the node (default: the host name)
        --node-label=[] <KEY=VALUE>: label of the node
        --node-taint=[] <KEY[=VALUE]:EFFECT>: taint of the node, such as \
node-role.kubernetes.io/control-plane:NoSchedule
        --boot=false: start the node at every system boot (systemd)
        --timeout=2m <DURATION>: how long to wait (default: 2m)
        """,
    ),
    Command("token", "", "Manage the bootstrap tokens that let other machines join"),
    Command(
        "token create",
        "local.join:create",
        "Create a bootstrap token for mk8s join",
        description="Create a bootstrap token, and open the cluster to joining machines.",
        argument="token=None: the token, such as abcdef.0123456789abcdef (default: a random one)",
        flags=f"""{_NAME}
        --ttl=None <DURATION>: token lifetime (default: 24h; 0: unlimited)
        --description='': note on the token's purpose
        --control-plane=false: for a control plane machine; valid for two hours by default
        --wireguard=false: use WireGuard between all machines, also those that have joined; workers may then be \
behind NAT
        --print-join-command=false: print the full mk8s join command
        """,
    ),
    Command(
        "token list",
        "local.join:list_",
        "List the bootstrap tokens",
        description="List the bootstrap tokens of a cluster.",
        flags=_NAME,
    ),
    Command(
        "token delete",
        "local.join:delete",
        "Revoke a bootstrap token",
        description="Revoke a bootstrap token. Machines that joined with it stay in the cluster.",
        argument="token='': the token, or its ID (the part before the dot)",
        flags=_NAME,
    ),
    Command(
        "test",
        "minik8s.testrunner.command:main",
        "Run the project's checks and tests",
        description="Check format, lint and import layers, then run the tests. Other arguments go to pytest.",
        flags="""
        --no-skips=false: fail instead of leaving out a test that cannot run here
        --quick=false: run a minute of tests from every package, with one real cluster; needs no root, apt or Docker
        --all=false: also check types and run the long tests, such as Compose's; as root, install what they need
        --long=false: run only what --all adds, without the checks
        --shard=None <NAME>: run one part of what CI runs (tests/shards.txt); as root, install what it needs
        --changed=false: run the tests that uncommitted changes and this branch's commits can affect
        --since=None <COMMIT>: like --changed, for all changes since COMMIT
        --guest=None <[full|short]>: instead, run the tests in an emulated Debian 13 with systemd and cgroup v2; \
needs root
        --checks=false: only check format, lint, import layers and types
        --coverage=false: measure branch coverage, also in the processes that tests start, and print it by package
        """,
        flag_error_code=2,
    ),
)

MANAGEMENT = (
    Command("cluster-info", "cmd.clusterinfo:cluster_info", "Print the address of the control plane"),
    Command(
        "cluster-info dump",
        "cmd.clusterinfo:dump",
        "Export nodes, workloads, events and pod logs for troubleshooting",
        "",
        f"""
        {ALL_NAMESPACES}{TEMPLATE}
        --namespaces=[,]: namespaces to export (default: the current one and kube-system)
        -o, --output='json': output format: json or yaml
        --output-directory='': write files below this directory instead of to standard output
        --pod-running-timeout=20s: accepted for compatibility; pods that are not running have no log
        """,
        "mk8s cluster-info dump --output-directory=/tmp/cluster",
    ),
    Command(
        "cordon",
        "cmd.drain:cordon",
        "Keep new pods from being scheduled on a node",
        "NODE",
        SELECTOR + DRY_RUN,
        "mk8s cordon node-1",
    ),
    Command(
        "uncordon",
        "cmd.drain:uncordon",
        "Allow new pods on a cordoned node again",
        "NODE",
        SELECTOR + DRY_RUN,
        "mk8s uncordon node-1",
    ),
    Command(
        "drain",
        "cmd.drain:drain",
        "Cordon a node and evict its pods",
        "NODE",
        f"""
        {SELECTOR}{DRY_RUN}{CHUNKS}
        --delete-emptydir-data=false: also evict pods with emptyDir volumes, whose data is lost
        --disable-eviction=false: delete pods instead of evicting them, which bypasses disruption budgets
        --force=false: also evict pods without a controller, which are not recreated
        --grace-period=-1: seconds allowed for graceful termination (-1: the pod's own setting)
        --ignore-daemonsets=false: skip DaemonSet pods instead of failing
        --pod-selector='': evict only the pods that match this label selector
        --skip-wait-for-delete-timeout=0: skip pods whose deletion is overdue by this many seconds (0: skip none)
        --timeout=0s: how long to wait, such as 60s (0: no limit)
        """,
        """
        mk8s drain node-1 --ignore-daemonsets
        mk8s drain node-1 --force --delete-emptydir-data --grace-period=10
        """,
    ),
    Command("certificate", "", "Approve or deny CertificateSigningRequests"),
    *(
        Command(
            f"certificate {verb}",
            "cmd.certificates:approve_or_deny",
            f"Mark CertificateSigningRequests as {done}",
            "(-f FILENAME | NAME)",
            f"{FILES}{OUTPUT}\n--force=false: add the condition even if the request already has it",
        )
        for verb, done in (("approve", "approved"), ("deny", "denied"))
    ),
    Command(
        "taint",
        "cmd.taint:taint",
        "Add or remove node taints",
        "NODE NAME KEY_1=VAL_1:TAINT_EFFECT_1 ... KEY_N=VAL_N:TAINT_EFFECT_N",
        f"""
        {SELECTOR}{ALL}{OUTPUT}{DRY_RUN}{VALIDATE}{manager("kubectl-taint")}
        --overwrite=false: replace an existing taint that has the same key and effect
        """,
        """
        mk8s taint nodes node-1 dedicated=us:NoSchedule
        mk8s taint nodes node-1 dedicated-
        """,
    ),
    Command("top", "", "Show how much CPU and memory nodes and pods use"),
    Command(
        "top node",
        "cmd.top:nodes",
        "Show the CPU and memory that each node uses",
        "[NAME | -l label]",
        f"""
        {SELECTOR}{_USAGE}
        --show-capacity=false: compute percentages from node capacity instead of allocatable resources
        """,
    ),
    Command(
        "top pod",
        "cmd.top:pods",
        "Show the CPU and memory that each pod uses",
        "[NAME | -l label]",
        f"""
        {SELECTOR}{FIELDS}{ALL_NAMESPACES}{_USAGE}
        --containers=false: show one row per container
        --sum=false: add a row with the totals
        """,
    ),
)

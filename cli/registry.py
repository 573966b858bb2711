"""The names of all ``mk8s`` commands, each with its module and summary, so that a command line imports only one.

The module declares the command's flags and help, with a decorator of :mod:`cli.command`.
"""

from importlib import import_module

from minik8s.cli.command import DECLARED, Command
from minik8s.cli.flaggroups import GlobalOptions
from minik8s.cli.flags import declared_flags

#: Heading in the help -> command -> its module and its summary. A module that starts with a dot is below
#: ``minik8s.cli``. A command that only groups subcommands has none.
GROUPS: dict[str, dict[str, tuple[str, str]]] = {
    "Local clusters": {
        "up": (".local.up", "Start a cluster, wait until it is ready, and apply manifests"),
        "down": (".local.down", "Stop a cluster, keeping its data unless --purge is set"),
        "upgrade": (".local.upgrade", "Upgrade a running cluster to this version of minik8s"),
        "status": (".local.status", "Show each cluster process with its PID, address, health and memory"),
        "clusters": (".local.clusters", "List the clusters on this machine, with their state, release and size"),
        "doctor": (".local.doctor", "Check whether this machine can run a cluster, and suggest fixes"),
        "with": (".local.temporary", "Run a command against a temporary cluster"),
        "envtest": (".envtest.assets", "Write a KUBEBUILDER_ASSETS directory for Go test suites"),
        "kind": (".kind.main", "Run a command line of kind, or install a kind that does"),
        "operator": ("", "Test an operator that is written in any language"),
        "operator check": (
            ".local.operator",
            "Find an operator's bugs with crashes, failed writes, old views and missed events, on temporary clusters",
        ),
        "snapshot": ("", "Save and restore all API objects of a cluster"),
        "snapshot save": (".local.snapshot", "Save all API objects to a named snapshot"),
        "snapshot restore": (".local.snapshot", "Restore all API objects from a snapshot"),
        "snapshot ls": (".local.snapshot", "List the snapshots of a cluster"),
        "snapshot rm": (".local.snapshot", "Delete a snapshot"),
        "backup": ("", "Save a whole cluster to a file, volumes included, and restore it"),
        "backup save": (".local.recovery", "Save a cluster's objects, volumes and keys to a file"),
        "backup restore": (".local.recovery", "Make a cluster from a backup"),
        "store": ("", "Find and repair damage in a cluster's store"),
        "store check": (".local.recovery", "Name damaged members and corrupt objects"),
        "store repair": (".local.recovery", "Replace damaged members"),
        "store compact": (".local.recovery", "Free a store that has reached its quota"),
        "store reset": (".local.recovery", "Recover from a lost quorum with this machine's data"),
        "store delete": (".local.recovery", "Delete corrupt objects"),
        "rotate-ca": (".local.recovery", "Replace all CAs and the service-account key after a leak"),
        "node": ("", "Add, remove or log in to nodes on this machine"),
        "node add": (".local.nodes", "Add a node on this machine to a running cluster"),
        "node remove": (".local.nodes", "Drain a node and remove it from the cluster"),
        "node shell": (".local.nodes", "Open a shell or run a command on a node"),
        "node cp": (".local.nodes", "Copy a file or directory to a node"),
        "join": (".local.join", "Join this machine to a cluster that runs on another machine"),
        "token": ("", "Manage the bootstrap tokens that let other machines join"),
        "token create": (".local.join", "Create a bootstrap token for mk8s join"),
        "token list": (".local.join", "List the bootstrap tokens"),
        "token delete": (".local.join", "Revoke a bootstrap token"),
        "test": (".local.selftest", "Run the project's checks and tests"),
        "learn": ("minik8s.learn.commands", "Learn Kubernetes by exercises: list them, with your progress"),
        "learn start": ("minik8s.learn.commands", "Set up an exercise on the course's own cluster, and show its task"),
        "learn check": (
            "minik8s.learn.commands",
            "Judge the current exercise on your cluster, or the files of named ones on a new cluster",
        ),
        "learn verify": (
            "minik8s.learn.commands",
            "Try exercises with their solutions and mistakes; by default those that you have added",
        ),
        "learn replay": ("minik8s.learn.commands", "Run one case of a Build exercise again, and show its whole story"),
        "learn hint": ("minik8s.learn.commands", "Show one more hint"),
        "learn solution": ("minik8s.learn.commands", "Show a solution, and explain it"),
        "learn reset": ("minik8s.learn.commands", "Start the current exercise over; your files are kept"),
        "learn stop": ("minik8s.learn.commands", "Remove the course's cluster; your files and progress are kept"),
        "image": ("", "Manage the images on the cluster's nodes"),
        "image load": (".local.images", "Load images into every node from archives, docker, podman or buildah"),
        "image build": (
            ".local.images",
            "Build an image into every node, from a Dockerfile or by adding a directory to a base image",
        ),
        "image pull": (".local.images", "Pull images from their registries"),
        "image ls": (".local.images", "List the images on the nodes"),
        "image rm": (".local.images", "Remove images from the nodes"),
        "image cache": (".local.images", "Show the cache of pulled layers that your clusters share"),
        "image prune": (".local.images", "Remove the cached layers that no cluster needs"),
        "dashboard": (".dashboard.command", "Open the cluster's dashboard in a browser, with your credentials"),
        "dev": (
            ".local.dev",
            "Run a component of the cluster in this terminal, from your source, to change or debug it",
        ),
        "kill": (".local.faults", "Crash a component of the cluster; the supervisor restarts it"),
        "pause": (".local.faults", "Freeze a component of the cluster until it is resumed"),
        "resume": (".local.faults", "Let paused components run again"),
        "partition": (".local.faults", "Cut a node off from the network, or reconnect it"),
    },
    "Creating objects": {
        "create": (".cmd.create", "Create new objects from manifests or from flags"),
        "create configmap": (".generators.configuration", "Add a ConfigMap built from files or KEY=VALUE pairs"),
        "create deployment": (".generators.workloads", "Add a Deployment that runs an image"),
        "create namespace": (".generators.configuration", "Add a Namespace"),
        "create secret": ("", "Add a generic, TLS or registry Secret"),
        "create secret docker-registry": (
            ".generators.configuration",
            "Add a Secret with credentials for pulling images",
        ),
        "create secret generic": (".generators.configuration", "Add a Secret built from files or KEY=VALUE pairs"),
        "create secret tls": (".generators.configuration", "Add a Secret that holds a certificate and its key"),
        "create service": ("", "Add a Service of a given type"),
        "create service clusterip": (".generators.network", "Add a Service of type ClusterIP"),
        "create service externalname": (".generators.network", "Add a Service of type ExternalName"),
        "create service loadbalancer": (".generators.network", "Add a Service of type LoadBalancer"),
        "create service nodeport": (".generators.network", "Add a Service of type NodePort"),
        "create serviceaccount": (".generators.access", "Add a ServiceAccount"),
        "create clusterrole": (".generators.access", "Add a ClusterRole with the given permissions"),
        "create clusterrolebinding": (".generators.access", "Grant a ClusterRole in all namespaces"),
        "create cronjob": (".generators.workloads", "Add a CronJob that runs an image on a schedule"),
        "create ingress": (".generators.network", "Add an Ingress that routes hosts and paths to Services"),
        "create job": (".generators.workloads", "Add a Job from an image or from a CronJob"),
        "create poddisruptionbudget": (".generators.configuration", "Add a PodDisruptionBudget for the selected pods"),
        "create priorityclass": (".generators.configuration", "Add a PriorityClass"),
        "create quota": (".generators.configuration", "Add a ResourceQuota to the namespace"),
        "create role": (".generators.access", "Add a Role with the given permissions"),
        "create rolebinding": (".generators.access", "Grant a Role or ClusterRole in one namespace"),
        "create token": (".generators.access", "Print a new token for a ServiceAccount"),
        "expose": (".cmd.expose", "Create a Service in front of a workload or pod"),
        "run": (".cmd.run", "Start a single pod from an image"),
        "set": ("", "Change common fields of existing objects"),
        "set env": (".cmd.set", "Set, remove or list the environment variables of containers"),
        "set image": (".cmd.set", "Change the images of containers"),
        "set resources": (".cmd.set", "Change the resource requests and limits of containers"),
        "set selector": (".cmd.set", "Replace the pod selector of a Service"),
        "set serviceaccount": (".cmd.set", "Change the ServiceAccount that a workload's pods run as"),
        "set subject": (".cmd.set", "Add users, groups or ServiceAccounts to a role binding"),
    },
    "Reading, editing and deleting objects": {
        "get": (".cmd.get", "List objects, or print them in full"),
        "delete": (".cmd.delete", "Remove objects selected by name, label or manifest"),
        "edit": (".cmd.edit", "Change a live object in your editor"),
        "explain": (".cmd.explain", "Describe the fields of a resource type"),
    },
    "Rollouts and scaling": {
        "rollout": ("", "Follow, pause, restart or undo workload rollouts"),
        "rollout history": (".cmd.rollout", "List the revisions of a workload"),
        "rollout pause": (".cmd.rollout", "Stop rolling out changes to a Deployment"),
        "rollout restart": (".cmd.rollout", "Replace all pods of a workload with a new rollout"),
        "rollout resume": (".cmd.rollout", "Continue the rollout of a paused Deployment"),
        "rollout status": (".cmd.rollout", "Follow a rollout until it completes"),
        "rollout undo": (".cmd.rollout", "Roll a workload back to an earlier revision"),
        "autoscale": (".cmd.autoscale", "Add a HorizontalPodAutoscaler to a workload"),
        "scale": (".cmd.scale", "Change the number of replicas of a workload"),
    },
    "Nodes, certificates and resource usage": {
        "cluster-info": (".cmd.clusterinfo", "Print the address of the control plane"),
        "cluster-info dump": (".cmd.clusterinfo", "Export nodes, workloads, events and pod logs for troubleshooting"),
        "cordon": (".cmd.drain", "Keep new pods from being scheduled on a node"),
        "uncordon": (".cmd.drain", "Allow new pods on a cordoned node again"),
        "drain": (".cmd.drain", "Cordon a node and evict its pods"),
        "certificate": ("", "Approve or deny CertificateSigningRequests"),
        "certificate approve": (".cmd.certificates", "Mark CertificateSigningRequests as approved"),
        "certificate deny": (".cmd.certificates", "Mark CertificateSigningRequests as denied"),
        "taint": (".cmd.taint", "Add or remove node taints"),
        "top": ("", "Show how much CPU and memory nodes and pods use"),
        "top node": (".cmd.top", "Show the CPU and memory that each node uses"),
        "top pod": (".cmd.top", "Show the CPU and memory that each pod uses"),
    },
    "Inspecting workloads and access": {
        "why": (".cmd.why", "Explain what is not working, and what to do about it"),
        "trace": (".cmd.trace", "Apply manifests, and show each step that follows across the cluster as a timeline"),
        "trace on": (".cmd.trace", "Switch tracing on: trace people's writes, and requests with a traceparent header"),
        "trace off": (".cmd.trace", "Switch tracing off"),
        "trace ls": (".cmd.trace", "List the recent traces, and say whether tracing is on"),
        "trace show": (".cmd.trace", "Show a recent trace as a timeline, by default the newest"),
        "describe": (".cmd.describe", "Print a readable summary of objects, with their events"),
        "logs": (".cmd.logs", "Show or follow the output of containers, or the log of a cluster component"),
        "attach": (".cmd.exec", "Connect your terminal to a container's main process"),
        "exec": (".cmd.exec", "Run a program inside a running container"),
        "port-forward": (".cmd.portforward", "Make a pod's ports reachable on this machine"),
        "auth": ("", "Check identity and permissions, and reconcile RBAC objects"),
        "auth can-i": (".cmd.auth", "Ask the server whether you have a permission"),
        "auth reconcile": (".cmd.auth_reconcile", "Add missing rules and subjects from manifests to RBAC objects"),
        "auth whoami": (".cmd.auth", "Show the user and groups that the server authenticates you as"),
        "events": (".cmd.events", "Show recent events, oldest first"),
        "cp": (".cmd.cp", "Transfer files between this machine and a container"),
        "debug": (".cmd.debug", "Start a debug container in a pod, in a copy of it, or on a node"),
        "proxy": (".cmd.proxy", "Serve the API on a local port, using your credentials"),
    },
    "Manifests and patches": {
        "apply": (".cmd.apply", "Create or update objects to match their manifests"),
        "apply view-last-applied": (".cmd.last_applied", "Print the manifest that was last applied to an object"),
        "apply set-last-applied": (
            ".cmd.last_applied",
            "Record a manifest as last applied, without changing the rest of the object",
        ),
        "apply edit-last-applied": (".cmd.last_applied", "Open an object's last applied manifest in an editor"),
        "patch": (".cmd.patch", "Change part of an object with a JSON, merge or strategic merge patch"),
        "wait": (".cmd.wait", "Block until objects meet a condition, exist or are deleted"),
        "diff": (".cmd.diff", "Show what applying manifests would change"),
        "replace": (".cmd.replace", "Overwrite objects with their manifests"),
        "kustomize": (".cmd.kustomize", "Print the manifests that a kustomization builds"),
    },
    "Labels, annotations and completion": {
        "label": (".cmd.label", "Add, change or remove the labels of objects"),
        "annotate": (".cmd.label", "Add, change or remove the annotations of objects"),
        "completion": (".cmd.completion", "Print the tab completion script for bash, zsh or fish"),
    },
    "API discovery and client configuration": {
        "api-resources": (".cmd.apiresources", "List the resource types that the server offers"),
        "api-versions": (".cmd.apiresources", "List the API groups and versions that the server offers"),
        "config": ("", "Inspect and edit your kubeconfig"),
        "config current-context": (".cmd.config", "Print the name of the active context"),
        "config delete-cluster": (".cmd.config", "Remove a cluster entry"),
        "config delete-context": (".cmd.config", "Remove a context entry"),
        "config delete-user": (".cmd.config", "Remove a user entry"),
        "config get-clusters": (".cmd.config", "List the names of the cluster entries"),
        "config get-contexts": (".cmd.config", "List the contexts with their cluster, user and namespace"),
        "config get-users": (".cmd.config", "List the names of the user entries"),
        "config rename-context": (".cmd.config", "Give a context a new name"),
        "config set": (".cmd.config", "Assign one kubeconfig property by its dotted path"),
        "config set-cluster": (".cmd.config_entries", "Add or change a cluster entry"),
        "config set-context": (".cmd.config_entries", "Add or change a context"),
        "config set-credentials": (".cmd.config_entries", "Add or change a user entry"),
        "config unset": (".cmd.config", "Remove one kubeconfig property by its dotted path"),
        "config use-context": (".cmd.config", "Switch to another context"),
        "config view": (".cmd.config", "Print the kubeconfig, with credentials hidden by default"),
        "version": (".cmd.version", "Show the versions of mk8s and of the API server"),
        "plugin": ("", "Work with kubectl plugins"),
        "plugin list": (".cmd.plugin", "Find the kubectl-* programs on the PATH"),
        "kuberc": ("", "Inspect and edit your aliases and default flags"),
        "kuberc set": (".cmd.kuberc", "Store an alias, a command's default flags, or which credential plugins may run"),
        "kuberc view": (".cmd.kuberc", "Print your preferences"),
    },
    "Federation": {
        "federation": ("", "Spread workloads from this cluster, the hub, over member clusters"),
        "federation join": (
            ".federation.join",
            "Register a member: the local cluster NAME, or any Kubernetes in a kubeconfig",
        ),
        "federation unjoin": (
            ".federation.join",
            "Remove a member: move its replicas, then delete its copies and the hub's access",
        ),
        "federation rebalance": (
            ".federation.rebalance",
            "Move workloads to where their policies want them, even away from their volumes",
        ),
        "federation get": (".federation.get", "List objects across the members"),
    },
    "Scenarios": {
        "scenario": ("", "Put a cluster of hollow nodes through a scripted load"),
        "scenario run": (".local.scenario", "Run a scenario file on the cluster's hollow nodes, and write a report"),
        "scenario simulate": (
            ".local.simulation",
            "Run a scenario file on a simulated cluster, in virtual time and under seeded faults",
        ),
    },
}

#: Command -> summary.
SUMMARIES = {name: summary for group in GROUPS.values() for name, (_, summary) in group.items()}
#: Command -> module, for the commands that can be run.
MODULES = {name: module for group in GROUPS.values() for name, (module, _) in group.items() if module}

#: Command aliases, the same as kubectl's.
ALIASES = {
    "create ns": "create namespace",
    "create deploy": "create deployment",
    "create cm": "create configmap",
    "create svc": "create service",
    "create sa": "create serviceaccount",
    "create cj": "create cronjob",
    "create ing": "create ingress",
    "create pc": "create priorityclass",
    "create pdb": "create poddisruptionbudget",
    "create resourcequota": "create quota",
    "config use": "config use-context",
    "set sa": "set serviceaccount",
    "top no": "top node",
    "top nodes": "top node",
    "top po": "top pod",
    "top pods": "top pod",
}


def load(name: str) -> Command:
    """Import the module of a command in :data:`MODULES`, and return the command."""
    import_module(MODULES[name], __package__)
    return DECLARED[name]


def subcommands_of(name: str) -> list[str]:
    """Return the full names of a command's direct subcommands."""
    return [other for other in SUMMARIES if other.rpartition(" ")[0] == name]


def find(arguments: list[str]) -> tuple[str, list[str]]:
    """Split a command line into the command's name and the remaining arguments.

    ``-n shop rollout undo x`` gives ``rollout undo`` and ``-n shop x``. The name is empty if no command is
    recognized; an unknown word stays among the arguments.
    """
    name = ""
    others = list[str]()
    rest = iter(arguments)
    for word in rest:
        longer = f"{name} {word}".lstrip()
        longer = ALIASES.get(longer, longer)
        if longer in SUMMARIES:
            name = longer
        elif word.startswith("-") and word != "--":
            others.append(word)
            value = next(rest, None) if _takes_value(word) else None
            if value is not None:
                others.append(value)
        else:
            return name, [*others, word, *rest]
    return name, others


def _takes_value(word: str) -> bool:
    """Return whether this flag takes the next word as its value. Only global flags may precede the command."""
    return any(word in (f"--{f.name}", f"-{f.short}") and not f.implied for f in declared_flags(GlobalOptions))

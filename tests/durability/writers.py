"""The table of the commands that write, and why each other command is not in it."""

from dataclasses import dataclass


@dataclass(frozen=True)
class Writer:
    """A command that writes. Commands and paths are templates for :meth:`machines.Machine.expand`.

    - ``machine`` is the fixture that it runs on. ``before`` prepares that, and ``after`` cleans it up.
    - The command has taken effect if ``probe`` succeeds and prints ``shows``, but not ``lacks``. If the probe
      changes something, ``undo_probe`` takes that back.
    - ``file`` is a file that it writes, or else relies on, as a glob. When all that match are damaged, the commands
      ``meets`` run: by default, ``before`` and the command again. If one fails, it must name the file and say
      ``advice``, and ``remedy`` is run. In ``remedy``, ``rm`` alone is the line that the message prints.
    - ``already`` is the command's error when it has taken effect before. If the store stops in mid-write, a command
      fails although its write may be in the log.
    """

    command: str
    probe: str
    file: str
    shows: str = ""
    lacks: str = ""
    machine: str = "workstation"
    before: tuple[str, ...] = ()
    after: tuple[str, ...] = ()
    meets: tuple[str, ...] = ()
    advice: str = ""
    remedy: tuple[str, ...] = ()
    already: str = ""
    undo_probe: tuple[str, ...] = ()


def _config(command, *, shows="", lacks=""):
    before = (
        "config set-cluster old-cluster --server=https://old.example",
        "config set-credentials old-user --username=old",
        "config set-context old-context",
    )
    return Writer(
        f"config {command}",
        "config view",
        "{disk}/config",
        shows,
        lacks,
        before=before,
        advice="correct the file or remove it",
        remedy=("rm {disk}/config", *before, f"config {command}"),
    )


def _image(command, *, shows):
    """``image ls`` fails if a layer is damaged."""
    return Writer(
        command,
        "image ls",
        "{home}/nodes/.images/layers/*/tool",
        shows,
        meets=("image ls",),
        advice="load, build or pull it again",
        remedy=(command,),
    )


def _on_cluster(command, probe, file, **fields):
    return Writer(command, probe, f"{{home}}/{file}", machine="server", **fields)


_NEW_KEYS = {"advice": "stop the cluster, run this, and start it again", "remedy": ("down", "rm", "up")}
_SET_KUBERC = "kuberc set --kuberc={disk}/kuberc --section=credentialplugin --policy=DenyAll"
_JOIN_EAST = "federation join east --cluster-kubeconfig={east}"

WRITERS = {
    "config delete-cluster": _config("delete-cluster old-cluster", shows="old-user", lacks="old-cluster"),
    "config delete-context": _config("delete-context old-context", shows="old-user", lacks="old-context"),
    "config delete-user": _config("delete-user old-user", shows="old-cluster", lacks="old-user"),
    "config rename-context": _config("rename-context old-context new-context", shows="new-context"),
    "config set": _config("set clusters.old-cluster.server https://new.example", shows="new.example"),
    "config set-cluster": _config("set-cluster new-cluster --server=https://new.example", shows="new-cluster"),
    "config set-context": _config("set-context new-context", shows="new-context"),
    "config set-credentials": _config("set-credentials new-user --username=new", shows="new-user"),
    "config unset": _config("unset clusters.old-cluster.server", shows="old-cluster", lacks="old.example"),
    "config use-context": _config("use-context old-context", shows="current-context: old-context"),
    "kuberc set": Writer(
        _SET_KUBERC,
        "kuberc view --kuberc={disk}/kuberc",
        "{disk}/kuberc",
        "DenyAll",
        advice="correct the file or remove it",
        remedy=("rm {disk}/kuberc", _SET_KUBERC),
    ),
    "envtest": Writer("envtest --bin-dir={disk}/bin", "{disk}/bin/etcd --help", "{disk}/bin/etcd", "--data-dir"),
    "learn hint": Writer("learn hint pod", "learn hint pod", "{disk}/course/.course/progress.json", "Hint 2 of"),
    "image build": _image("image build {folder} --tag=built:1", shows="built:1"),
    "image load": _image("image load {archive}", shows="loaded:1"),
    "image pull": _image("image pull {registry}/pulled:1", shows="pulled:1"),
    "image rm": Writer(
        "image rm built:1",
        "image ls",
        "{home}/nodes/.images/images.json",
        shows="kept:1",
        lacks="built:1",
        before=("image build {folder} --tag=built:1", "image build {folder} --tag=kept:1"),
    ),
    "up": _on_cluster(
        "up --listen={address} --nodes=1",
        "status",
        "pki/ca.key",
        shows="node-1",
        before=("down --purge",),
        meets=("up",),
        **_NEW_KEYS,
    ),
    "down": _on_cluster(
        "down",
        "up",
        "cluster.json*",
        shows="Cluster default is up",
        undo_probe=("down",),
        before=("create configmap survivor",),
        after=("delete configmap survivor",),
        meets=("up",),
        advice="with the flags that created the cluster",
        remedy=("down --name=default", "up --listen={address}"),
    ),
    "upgrade": _on_cluster("upgrade", "status", "pki/apiserver.key", shows="node-1"),
    "node add": _on_cluster(
        "node add",
        "get nodes",
        "kubeconfigs/mk8s",
        shows="node-2",
        after=("node remove node-2",),
        meets=("status",),
        advice="'mk8s up' writes",
        remedy=("up",),
    ),
    "node remove": _on_cluster(
        "node remove node-2",
        "status",
        "cluster.json",
        shows="node-1",
        lacks="node-2",
        before=("node add",),
        meets=("status",),
    ),
    "create configmap": _on_cluster(
        "create configmap kept",
        "get configmaps",
        "kubeconfig",
        shows="kept",
        already="already exists",
        after=("delete configmap kept",),
        meets=("get configmaps",),
        advice="'mk8s up' writes a local cluster's again",
        remedy=("up",),
    ),
    "snapshot save": _on_cluster(
        "snapshot save nightly",
        "snapshot restore nightly",
        "snapshots/nightly.json",
        already="has a snapshot nightly already",
        after=("snapshot rm nightly",),
        meets=("snapshot restore nightly",),
        advice="mk8s snapshot rm nightly",
        remedy=("snapshot rm nightly", "snapshot save nightly"),
    ),
    "snapshot restore": _on_cluster(
        "snapshot restore before",
        "get configmaps",
        "pki/apiserver-etcd-client.key",
        lacks="later",
        before=("snapshot save before", "create configmap later"),
        after=("snapshot rm before",),
        meets=("snapshot restore before",),
        advice="mk8s up",
        remedy=("up", "snapshot restore before"),
    ),
    "snapshot rm": _on_cluster(
        "snapshot rm old",
        "snapshot ls",
        "snapshots/other.json",
        shows="",
        lacks="old",
        before=("snapshot save old", "snapshot save other"),
        meets=("snapshot rm other",),
    ),
    "backup save": Writer(
        "backup save {disk}/saved.tgz",
        "backup restore {disk}/saved.tgz --name=copy",
        "{disk}/saved.tgz",
        shows="is restored",
        undo_probe=("down --purge --name=copy",),
        machine="server",
        after=("rm {disk}/saved.tgz", "down --purge --name=copy"),
        meets=("backup restore {disk}/saved.tgz --name=copy",),
        advice="use another backup",
        remedy=("rm {disk}/saved.tgz", "backup save {disk}/saved.tgz"),
    ),
    "backup restore": Writer(
        "backup restore {disk}/saved.tgz --name=copy",
        "store check --name=copy",
        "{disk}/home/copy/cluster.json",
        shows="is sound",
        machine="server",
        before=("backup save {disk}/saved.tgz",),
        after=("rm {disk}/saved.tgz", "down --purge --name=copy"),
        meets=("store check --name=copy",),
    ),
    "store repair": _on_cluster(
        "store repair --from=etcd-0",
        "store check",
        "pki/etcd/ca.crt",
        shows="is sound",
        after=("rm -r {home}/replaced",),
        meets=("store check",),
        advice="to issue it again: mk8s up",
        remedy=("up",),
    ),
    "token create": _on_cluster(
        "token create abcdef.0123456789abcdef",
        "token list",
        "pki/ca.crt",
        shows="abcdef",
        already="there is a token abcdef already",
        after=("token delete abcdef",),
        meets=("token create --print-join-command",),
    ),
    "join": Writer(
        "{join}",
        "status",
        "{home}/pki/ca.crt",
        shows="joiner",
        machine="joiner",
        meets=("up",),
        advice="Copy the same from the pki folder of a control plane",
        remedy=("cp {first}/pki/ca.crt {home}/pki/ca.crt", "up"),
    ),
    "federation join": _on_cluster(
        _JOIN_EAST, "federation get namespaces", "federation", shows="east", after=("federation unjoin east",)
    ),
    "federation unjoin": _on_cluster(
        "federation unjoin east",
        "get clusters",
        "federation",
        lacks="east",
        before=(_JOIN_EAST,),
        already="'east' is not a member",
    ),
}

#: These put output where the user says, like a shell's redirection, and never read it. Only a full disk concerns them.
#: Command -> an invocation that writes to ``{disk}``, or None if it needs pods or minutes.
EXPORTS = {
    "kustomize": "kustomize {kustomization} --output={disk}/objects.yaml",
    "cluster-info dump": "cluster-info dump --output-directory={disk}/dump",
    "cp": None,
    "operator check": None,
    "scenario run": None,
}

#: Their state is gone when they end, or with the next start.
TRANSIENT = {
    "with",
    "dev",
    "test",
    "scenario simulate",
    "learn verify",
    "kill",
    "pause",
    "resume",
    "partition",
    "trace on",
    "trace off",
    "image prune",
}

#: These write only through a server, like ``create configmap`` above. A name covers its subcommands.
THROUGH_THE_API = {
    "store compact",
    *("create", "expose", "run", "set", "delete", "edit", "apply", "patch", "replace", "label", "annotate", "debug"),
    *("rollout", "autoscale", "scale", "cordon", "uncordon", "drain", "certificate", "taint", "auth reconcile"),
    *("token delete", "federation rebalance", "dashboard", "trace"),
}

#: Command -> the row above whose code does its writing.
SAME_WRITES = {"kind": "up", "store delete": "store repair", "store reset": "store repair", "rotate-ca": "store repair"}
SAME_WRITES |= {"learn start": "up", "learn reset": "up", "learn stop": "down", "learn check": "learn hint"}

READ_ONLY = {
    *(
        "status",
        "clusters",
        "doctor",
        "store check",
        "snapshot ls",
        "token list",
        "image cache",
        "image ls",
        "federation get",
        "why",
        "trace ls",
        "trace show",
    ),
    *("get", "explain", "describe", "logs", "attach", "exec", "port-forward", "proxy", "events", "wait", "diff"),
    *("cluster-info", "top node", "top pod", "auth can-i", "auth whoami", "api-resources", "api-versions", "version"),
    *("config current-context", "config get-clusters", "config get-contexts", "config get-users", "config view"),
    *("completion", "kuberc view", "plugin list", "node shell", "node cp", "learn", "learn solution", "learn replay"),
}

"""Mounts each node's file system and writes its files, before ``up`` starts the kubelets.

The files belong to the node's administrator. As dpkg does with configuration files, ``up`` records a digest of what it
wrote, and writes a file again only if it has a new version and the administrator has not changed or removed the old.
"""

import hashlib
import os
import signal
from functools import partial
from pathlib import Path

import orjson

from minik8s.cluster import ClusterError
from minik8s.cluster.host import filesystem
from minik8s.cluster.host.filesystem import Bind
from minik8s.cluster.planning import flagfiles
from minik8s.cluster.planning import kubeadm as plan
from minik8s.cluster.planning.kubeadm import Flags
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.kubeadm import initscript, nodefiles, programs, sharedlayers, staticpods
from minik8s.cluster.providers.kubeadm.nodefiles import File
from minik8s.cluster.state import pidfile
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.images import layout
from minik8s.util.host import statefile, userfile


def provision(spec: Spec, home: Home, progress: Progress) -> None:
    """Prepare every node for its kubelet, and undo ``service kubelet stop``. Call once the credentials exist.

    A running kubelet is restarted if its settings have changed.
    """
    flags = plan.flags(spec, home)
    if "nameserver" not in nodefiles.resolv_conf():
        progress.note("this machine has no resolver outside its loopback: nodes and pods resolve only cluster names")
    for tool in programs.wrappers():
        progress.note(f"{tool} is a wrapper, and fails on nodes unless its program is in /usr: put that first on PATH")
    for node in spec.node_names:
        namespace = spec.namespace(node)
        directory = filesystem.directory_of(home, node)
        try:
            if not filesystem.is_mounted(namespace, directory):
                _mount(spec, home, node, _extra_mounts(flags[f"kubelet-{node}"]))
            elif filesystem.inside(namespace, programs.are_stale):  # before a new manifest restarts a pod
                programs.reinstall(programs.find(spec), namespace)
            if node == plan.control_plane(spec):
                _copy_flag_files(spec, namespace)
            written = _write_files(spec, home, node, flags, progress)
            if filesystem.inside(namespace, _allow_kubelet):
                progress.done(f"started the kubelet of {node}, which was stopped")
        except OSError as error:
            raise ClusterError(f"cannot set up the files of {node} in {directory}: {error}") from None
        kubelet = pidfile.running(home, f"kubelet-{node}")
        if kubelet and written & {nodefiles.KUBELET_CONFIG, nodefiles.KUBELET_FLAGS}:
            kubelet.kill(signal.SIGTERM)  # the supervisor starts it again
            pidfile.await_exit({node: kubelet}, pidfile.KILL_TIMEOUT)


def refresh(spec: Spec, home: Home) -> None:
    """Copy renewed certificates to the nodes of a running cluster."""
    flags = plan.flags(spec, home)
    for node in spec.node_names:
        _write_files(spec, home, node, flags, Progress())


def _copy_flag_files(spec: Spec, namespace: str) -> None:
    """Give the control plane the files that its flags name. Earlier copies stay: an edited manifest may name them."""
    for component, arguments in spec.layout.host_flags.items():
        directory = staticpods.COPIES[component]
        filesystem.inside(namespace, partial(flagfiles.write, flagfiles.pack(arguments), Path(directory), directory))


def _extra_mounts(kubelet_flags: Flags) -> list[Bind]:
    """Return a node's ``extraMounts``, outer ones first. As kind does, create a source that is missing."""
    mounts = []
    for mapping in filter(None, kubelet_flags.get("node-mounts", "").split(",")):
        target, _, source = mapping.removesuffix(":ro").partition("=")
        if not os.path.exists(source):
            os.makedirs(source)
        mounts.append(Bind(os.path.realpath(source), target, readonly=mapping.endswith(":ro")))
    return sorted(mounts, key=lambda mount: mount.target)


def _mount(spec: Spec, home: Home, node: str, extra_mounts: list[Bind]) -> None:
    # The kubelet's directory and the image store keep their paths: the machine's tools and the volumes name them so.
    root_dir = os.path.realpath(home.node(node))
    images = os.path.join(os.path.dirname(root_dir), layout.STORE)
    log = home.log(f"kubelet-{node}")
    for directory in (root_dir, images):
        os.makedirs(directory, exist_ok=True)
    log.touch(0o600)
    shared = [Bind(os.path.realpath(path), path) for path in (root_dir, images)]
    shared += [Bind(str(path), str(path)) for path in sharedlayers.directories()]  # the store links into them
    log_mount = Bind(os.path.realpath(log), initscript.LOG)
    installation = programs.find(spec)

    def furnish() -> None:
        os.makedirs("/etc/kubernetes/manifests", exist_ok=True)
        programs.install(installation)
        for mount in shared:
            filesystem.bind(mount)
        os.makedirs(f"{root_dir}/logs", exist_ok=True)
        filesystem.alias(f"{root_dir}/logs", "/var/log")
        filesystem.bind(log_mount)
        filesystem.alias(root_dir, "/var/lib/kubelet", shared=True)
        for mount in extra_mounts:
            filesystem.bind(mount)

    if spec.config.kind:
        filesystem.mask_private_settings(filesystem.directory_of(home, node))
    filesystem.create(spec.namespace(node), filesystem.directory_of(home, node), furnish)


def _write_files(spec: Spec, home: Home, node: str, flags: dict[str, Flags], progress: Progress) -> set[str]:
    """Bring a node's files up to date, and return the paths of those that were written."""
    record = filesystem.directory_of(home, node) / "written.json"
    previous = statefile.load(record, orjson.loads) or {}
    files = nodefiles.of_node(spec, home, node, flags)
    outdated = {path: file for path, file in files.items() if _digest(file.content) != previous.get(path)}
    place = {"subnet": f"{spec.host_address.rpartition('.')[0]}.", "directory": f"{home.path.resolve()}/"}
    if not outdated and place.items() <= previous.items():
        return set()
    durable = not home.temporary
    written = filesystem.inside(spec.namespace(node), partial(_write_unchanged, outdated, previous, durable=durable))
    moves = {previous[key]: value for key, value in place.items() if previous.get(key, value) != value}
    for path in sorted(outdated.keys() - written):
        filesystem.inside(spec.namespace(node), partial(_follow_move, Path(path), moves))
        progress.note(f"{path} on {node} has your changes and is kept; its new version is in {_beside(path)}")
    digests = {path: _digest(file.content) for path, file in files.items()}
    statefile.save(record, orjson.dumps(digests | place), durable=durable)
    return written


def _follow_move(file: Path, moves: dict[str, str]) -> None:
    """Replace the former subnet and directory in a file that the administrator changed: they may be another's now."""
    if moves and file.is_file():
        userfile.substitute(file, ((os.fsencode(old), os.fsencode(new)) for old, new in moves.items()))


def _write_unchanged(files: dict[str, File], previous: dict[str, str], *, durable: bool) -> set[str]:
    """On a node, write each file unless the administrator has changed it; then write beside it. Return the former."""
    written = set()
    targets = []
    for path, file in files.items():
        current = Path(path).read_bytes() if os.path.isfile(path) else b""
        is_unchanged = _digest(current) in (previous.get(path, _digest(b"")), _digest(file.content))
        is_ours = is_unchanged or _was_cut_off(path, current)
        if is_ours:
            written.add(path)
        target = Path(path if is_ours else _beside(path))
        target.parent.mkdir(mode=0o755, parents=True, exist_ok=True)
        is_up_to_date = os.path.isfile(path) and current == file.content
        if not is_up_to_date:
            _write(target, file.content, in_place=is_ours and os.path.lexists(path), durable=durable)
        target.chmod(file.mode)
        targets.append(target)
    if durable:
        statefile.sync_all([*targets, *{target.parent for target in targets}])
    for path in files:
        _journal(path).unlink(missing_ok=True)
    return written


def _write(target: Path, content: bytes, *, in_place: bool, durable: bool) -> None:
    """Write a file; ``in_place`` keeps its inode, since a pod that mounts a single file would not see a replacement."""
    if not in_place:
        statefile.write(target, content, durable=False)
        return
    statefile.write(_journal(str(target)), content, durable=durable)
    with open(target, "wb", opener=partial(os.open, mode=0o600)) as output:
        output.write(content)


def _was_cut_off(path: str, current: bytes) -> bool:
    """Return whether a file holds the beginning of what an interrupted :func:`_write` was putting there."""
    journal = _journal(path)
    return os.path.isfile(path) and journal.exists() and journal.read_bytes().startswith(current)


def _journal(path: str) -> Path:
    """Return where a file's new content is kept while the file is overwritten."""
    return Path(path).with_name(f".{os.path.basename(path)}.writing")


def _beside(path: str) -> str:
    """Return where a new version goes. The kubelet ignores manifests whose name starts with a dot."""
    directory, name = os.path.split(path)
    return f"{directory}/.{name}.new"


def _digest(content: bytes) -> str:
    return hashlib.sha256(content).hexdigest()


def _allow_kubelet() -> bool:
    was_stopped = os.path.exists(initscript.STOPPED)
    if was_stopped:
        os.unlink(initscript.STOPPED)
    return was_stopped

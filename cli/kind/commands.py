"""kind's commands. Each returns its lines for standard output; what it prints goes to standard error."""

import os
import re
import shlex
import signal
import sys
import tempfile
from pathlib import Path

from minik8s.apimachinery.release import RELEASE
from minik8s.cli import flags
from minik8s.cli.flags import Options
from minik8s.cli.kind import contexts
from minik8s.cluster import ClusterError, unsupported
from minik8s.cluster.operations.images import catalog
from minik8s.cluster.operations.lifecycle import releases
from minik8s.cluster.operations.lifecycle.down import down
from minik8s.cluster.planning.options import UpOptions
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.registry import provider_of
from minik8s.cluster.state.home import Home, clusters, root
from minik8s.cluster.state.spec import Spec
from minik8s.images.requests import Load
from minik8s.util.formats import yamlwriter
from minik8s.util.host import programs, statefile

#: The release of kind whose command line this is.
KIND_VERSION = "0.31.0"
#: Names the release of kind that a project has pinned, and that this command then stands for.
PINNED = "MK8S_KIND_VERSION"
_KIND_RELEASE = re.compile(r"v?\d+\.\d+\.\d+", re.ASCII)
_KUBERNETES_RELEASE = re.compile(r"v?1\.\d+\.\d+(-(alpha|beta|rc)\.\d+)?", re.ASCII)
MK8S = (sys.executable, "-P", "-m", "minik8s.cli")
_HEADER = b"#!/bin/sh\n# This is minik8s. Written by mk8s kind install.\n"


class KindFlags(Options):
    """The flags of every command."""

    quiet: bool = flags.boolean("write nothing to standard error", short="q")
    verbosity: int = flags.integer("accepted for compatibility", short="v")


class NameFlags(KindFlags):
    name: str = flags.string("the cluster (default: $KIND_CLUSTER_NAME, or kind)", short="n")


class KubeconfigFlags(KindFlags):
    kubeconfig: str = flags.string("the file to change (default: $KUBECONFIG, or ~/.kube/config)")


class CreateClusterOptions(NameFlags, KubeconfigFlags):
    config: str = flags.string("the cluster file, or - for standard input")
    image: str = flags.string("run upstream's control plane of the version in this node image's tag")
    provider: str = flags.string("supervisor or compose, as for mk8s up")
    retain: bool = flags.boolean("keep a cluster that fails to start, for export logs")
    wait: float = flags.duration("accepted for compatibility; the command always waits until the nodes are Ready")


def create_cluster(options: CreateClusterOptions, registry: UpOptions | None = None) -> list[str]:
    # Only this command needs pydantic.
    from minik8s.cluster.operations.lifecycle.kind import KindCluster  # noqa: PLC0415

    cluster = KindCluster(options.config, _name(options, default=""), options.image, os.environ.get(PINNED, ""))
    if cluster.manifests:
        raise ClusterError("manifests is no field of kind's: apply them with kubectl, or use mk8s up --config")
    contexts.check_free(cluster.name, options.kubeconfig)
    print(f'Creating cluster "{cluster.name}" with minik8s ...')
    home = cluster.create(Progress(), provider=options.provider, registry=registry, retain=options.retain)
    contexts.export(cluster.name, home, options.kubeconfig)
    return []


class DeleteClusterOptions(NameFlags, KubeconfigFlags):
    """The command has no flags of its own."""


def delete_cluster(options: DeleteClusterOptions) -> list[str]:
    _delete(_name(options), options.kubeconfig)
    return []


class DeleteClustersOptions(KubeconfigFlags):
    all: bool = flags.boolean("every cluster that this command created", short="A")


def delete_clusters(options: DeleteClustersOptions) -> list[str]:
    if not options.all and not options.words:
        raise ClusterError("no cluster names provided")
    for name in _clusters() if options.all else options.words:
        _delete(name, options.kubeconfig)
    return []


def _delete(name: str, kubeconfig: str) -> None:
    signal.signal(signal.SIGTERM, signal.SIG_IGN)  # do not leave the cluster half removed
    print(f'Deleting cluster "{name}" ...')
    if home := _clusters().get(name):
        down(home.name, Progress(), purge=True)
    else:
        print("minik8s's kind has no such cluster: nothing to delete")
    contexts.remove(name, kubeconfig)


def get_clusters(_: Options) -> list[str]:
    homes = _clusters()
    if not homes:
        print("No kind clusters found.")
    for home in homes.values():
        _note_if_stopped(home)
    return sorted(homes)


def _note_if_stopped(home: Home) -> None:
    """kind has no command that starts a cluster, because Docker restarts its nodes after a reboot."""
    try:
        if not provider_of(home).is_running():
            print(f"The cluster {home.name} is stopped. Resume it with its data: mk8s up --name {home.name}")
    except ClusterError as error:
        print(f"WARNING: {error}")


class GetNodesOptions(NameFlags):
    all_clusters: bool = flags.boolean("the nodes of every cluster", short="A")


def get_nodes(options: GetNodesOptions) -> list[str]:
    homes = [home for name, home in _clusters().items() if options.all_clusters or name == _name(options)]
    if not homes:
        scope = "for any cluster" if options.all_clusters else f'found for cluster "{_name(options)}"'
        print(f"No kind nodes {scope}.")
    return [node for home in homes for node in provider_of(home).spec.node_names]


class GetKubeconfigOptions(NameFlags):
    internal: bool = flags.boolean("use the address at which nodes and pods reach the API server")


def get_kubeconfig(options: GetKubeconfigOptions) -> list[str]:
    home = selected_home(options)
    _note_if_stopped(home)
    return [yamlwriter.dump(contexts.render(_name(options), home, internal=options.internal))]


class ExportKubeconfigOptions(GetKubeconfigOptions, KubeconfigFlags):
    """The command has no flags of its own."""


def export_kubeconfig(options: ExportKubeconfigOptions) -> list[str]:
    home = selected_home(options)
    contexts.export(_name(options), home, options.kubeconfig, internal=options.internal)
    _note_if_stopped(home)
    return []


class LoadOptions(NameFlags):
    nodes: list[str] = flags.string_slice("must name all nodes, since they share their images")


def load_images(options: LoadOptions) -> list[str]:
    home = _home_with_nodes(options)
    for image in dict.fromkeys(options.words):
        # A project often has a directory with its image's name, which is not to be read as an OCI layout.
        if catalog.load(home, f"{image}:latest" if os.path.exists(image) else image):
            raise ClusterError(f"{image} was not loaded")
    return []


def load_archives(options: LoadOptions) -> list[str]:
    home = _home_with_nodes(options)
    for path in options.words:
        with open(path, "rb") as archive:  # it may be a pipe that only this process has
            if catalog.submit(home, Load("/dev/stdin"), stdin=archive.fileno()):
                raise ClusterError(f"{path} was not loaded")
    return []


def export_logs(options: NameFlags) -> list[str]:
    provider = provider_of(selected_home(options))
    directory = options.words[0] if options.words else tempfile.mkdtemp()
    marker = Path(directory, "kind-version.txt")
    names = ["cluster", *(f"{component}.log" for component in provider.logs.logged())]
    taken = [name for name in names if os.path.lexists(Path(directory, name))]
    if taken and not marker.exists():
        raise ClusterError(
            f"{directory} has {taken[0]}, and is no earlier export: name a new directory, as in "
            f"kind export logs {shlex.quote(os.path.join(directory, 'logs'))} --name {_name(options)}"
        )
    os.makedirs(directory, exist_ok=True)
    marker.write_text(f"{_long_version()}\n")
    for component in provider.logs.logged():
        with open(Path(directory, f"{component}.log"), "wb") as file:
            file.writelines(provider.logs.log(component))
    dump = [*MK8S, "cluster-info", "dump", "--all-namespaces", f"--output-directory={directory}/cluster"]
    dump.append(f"--kubeconfig={provider.kubeconfig}")
    if not provider.is_running() or programs.run_attached(dump).code:
        print("The logs of pods are missing: they need the API server.")
    print(f'Exporting logs for cluster "{_name(options)}" to:')
    return [directory]


class BuildOptions(KindFlags):
    image: str = flags.string("the name by which create cluster --image selects the release", "kindest/node:latest")
    type: str = flags.string("release; other sources are refused")
    base_image: str = flags.string("accepted for compatibility")
    arch: str = flags.string("accepted for compatibility")


def build_node_image(options: BuildOptions) -> list[str]:
    """Succeed for a release: ``create`` needs only to know which one an image stands for."""
    source = options.words[0] if options.words else ""
    if options.type not in ("", "release") or os.path.exists(source) or not _KUBERNETES_RELEASE.fullmatch(source):
        raise ClusterError(
            "minik8s's nodes are not containers, so it builds no image from a source tree, an archive or a CI build: "
            "name a release, such as v1.34.3, or run your own binaries with mk8s up --upstream"
        )
    from minik8s.cluster.operations.lifecycle.kind import name_image  # noqa: PLC0415

    release = f"v{source.removeprefix('v')}"
    name_image(options.image, release)
    print(f"Nothing needs building: create cluster --image {options.image} runs Kubernetes {release}.")
    return []


def kind_version() -> str:
    """Return the release of kind that this command stands for."""
    return os.environ.get(PINNED, "").removeprefix("v") or KIND_VERSION


def version(options: KindFlags) -> list[str]:
    return [kind_version() if options.quiet else _long_version()]


def _long_version() -> str:
    return f"kind v{kind_version()} minik8s-{RELEASE} {releases.target()}"


class InstallOptions(KindFlags):
    file_name: str = flags.string(
        "the name of the file, such as the one that a Makefile would download kind to", "kind"
    )
    release: str = flags.string("the release of kind that the command reports, such as v0.23.0")


def install(options: InstallOptions) -> list[str]:
    directory = Path(options.words[0] if options.words else root() / ".kind").absolute()
    write_program(directory, options.file_name, options.release)
    return [str(directory)]


def write_program(directory: Path, name: str, release: str) -> Path:
    """Write this command as a script, and return its path. It reports kind's ``release``, unless that is empty."""
    if name in ("", ".", "..") or "/" in name:
        raise ClusterError(
            f"--file-name {name!r}: give a name such as kind-v{KIND_VERSION}, and the directory after it"
        )
    if release and not is_kind_release(release):
        raise ClusterError(f"{release!r} is no release of kind: write one such as v{KIND_VERSION}")
    program = directory / name
    is_ours = program.is_file() and program.read_bytes().startswith(_HEADER)
    if os.path.lexists(program) and not is_ours:
        raise ClusterError(f"{program} is not minik8s's, and stays: remove it, or choose another directory")
    directory.mkdir(parents=True, exist_ok=True)
    pin = f"export {PINNED}={release}\n" if release else ""
    statefile.write(program, _HEADER + os.fsencode(f'{pin}exec {shlex.join(MK8S)} kind "$@"\n'), mode=0o755)
    return program


def is_kind_release(text: str) -> bool:
    return bool(_KIND_RELEASE.fullmatch(text))


def _name(options: NameFlags, default: str = "kind") -> str:
    return str(options.name or os.environ.get("KIND_CLUSTER_NAME") or default)


def _clusters() -> dict[str, Home]:
    """Return the clusters that this command created, by name. A copy in another directory is not among them."""
    homes = {}
    for home in clusters():
        try:
            created = Spec.load(home).config.kind
        except ClusterError as error:
            print(f"WARNING: {error}")
            continue
        if created and created["directory"] == home.name:
            homes[created["name"]] = home
    return homes


def selected_home(options: NameFlags) -> Home:
    if home := _clusters().get(_name(options)):
        return home
    raise ClusterError(f'no nodes found for cluster "{_name(options)}"; see: kind get clusters')


def _home_with_nodes(options: LoadOptions) -> Home:
    home = selected_home(options)
    if named := [node for node in options.nodes if node]:
        nodes = provider_of(home).spec.node_names
        for node in named:
            if node not in nodes:
                raise ClusterError(f'unknown node: "{node}"')
        if others := ", ".join(node for node in nodes if node not in named):
            note = f"--nodes cannot keep the image from {others}, since nodes share their images: leave it out"
            unsupported.refuse([unsupported.Unapplied(note)])
    return home

"""Runs a command of ``mk8s`` in a one-off container, where the project's volumes make up a cluster's directory.

On a Mac the volumes are in a virtual machine, and on Linux they are root's. In the container, the operations on data
run as for any cluster. The directory is in the volume ``pki``, so snapshots and replaced data last as long as that.

As a program, it prepares the directory for the spec in ``$MK8S_TOOLBOX``, and becomes the command in its arguments.
"""

import contextlib
import os
import shutil
import sys
import tarfile
import tempfile
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import orjson

from minik8s.cluster import ClusterError, unsupported
from minik8s.cluster.certs import kubeconfig
from minik8s.cluster.planning.parts import Request
from minik8s.cluster.providers.compose.project import Project, engine_socket, mount_at
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.selection import TOOLBOX_VARIABLE
from minik8s.cluster.state.spec import Spec
from minik8s.util.host import outputfile, statefile

PKI = Path("/pki")
API_SERVER = "https://apiserver-lb:6443"
#: The files that all other credentials are made from.
AUTHORITIES = (
    *(f"{ca}.{kind}" for ca in ("ca", "etcd/ca", "front-proxy-ca") for kind in ("crt", "key")),
    "sa.key",
    "sa.pub",
)
#: Holds the file that is copied in or out.
_TRANSFER = "/tmp"
#: Set if the command was given in a container of ``admin``.
_FOR_ADMIN = "MK8S_TOOLBOX_FOR_ADMIN"


def run(
    project: Project,
    spec: Spec,
    command: list[str],
    *,
    source: Path | None = None,
    output: Path | None = None,
    image: str = "",
) -> int:
    """Run a command, show its output, and return its exit code.

    The file ``source`` is copied in before, or ``output`` out afterwards. Its path there is the last argument.
    The default ``image`` is the cluster's.
    """
    file = source or output
    inner = f"{_TRANSFER}/{file.name}" if file else ""
    command = [*command, inner] if file else command
    with project.engine() as api, _container(api, project, spec, command, image) as container:
        if source:
            _copy_in(api, container, source)
        streams = api.attach(container, stream=True, demux=True)
        api.start(container)
        held = []  # what reports success must wait for the copy
        for out, errors in streams:
            text = (out or errors).decode(errors="replace")
            text = text.replace(inner, str(file)) if file else text
            if out and output:
                held.append(text)
            else:
                print(text, end="", file=sys.stdout if out else sys.stderr, flush=True)
        code = int(api.wait(container)["StatusCode"])
        if output and code == 0:
            _copy_out(api, container, output)
        print(*held, sep="", end="")
    return code


def require_containers(project: Project) -> None:
    if "admin" not in project.containers():
        directory = "the clone" if project.is_inside else project.directory
        raise ClusterError(f"the cluster has no containers: run docker compose create in {directory}")


@contextlib.contextmanager
def _container(api: Any, project: Project, spec: Spec, command: list[str], image: str) -> Iterator[str]:
    require_containers(project)
    containers = project.containers()
    admin = containers["admin"]
    if "apiserver-lb" not in containers:
        raise ClusterError("the cluster runs an older version: run docker compose up --build --wait first")
    pods = mount_at(admin, "/pods")
    binds = [f"{project.name}_pki:{PKI}"]  # the container of pki has exited, so a prune may have removed it
    binds.append(f"{engine_socket(admin)}:/run/docker.sock")  # Docker cannot copy files past a mount below a symlink
    binds.append(f"{pods['Name']}:{pods['Source']}")  # PersistentVolumes name it by the path on the engine's host
    binds += [f"{mount_at(containers[member], '/data')['Name']}:/data/{member}" for member in spec.members]
    host_config = api.create_host_config(
        binds=binds,
        network_mode=admin["HostConfig"]["NetworkMode"],
        cap_add=["SYS_ADMIN"],  # for the extended attributes of the pods' files
        security_opt=["label:disable"],
    )
    description = orjson.dumps({"spec": replace(spec, endpoint="").as_dict(), "pods": pods["Source"]})
    environment = {TOOLBOX_VARIABLE: description.decode(), "MK8S_HOME": f"{PKI}/clusters"}
    if project.is_inside:
        environment[_FOR_ADMIN] = "1"
    if unsupported.is_allowed():
        environment[unsupported.VARIABLE] = "1"
    container = api.create_container(
        image or admin["Config"]["Image"],  # its ID does not outlive a rebuild
        ["python", "-m", __name__, *command],
        environment=environment,
        host_config=host_config,
    )["Id"]
    try:
        yield container
    finally:
        api.stop(container, timeout=60)  # after Ctrl-C, the command cleans up
        api.remove_container(container, v=True, force=True)  # with the anonymous volume of the image


def _copy_in(api: Any, container: str, file: Path) -> None:
    def archive() -> Iterator[bytes]:
        entry = tarfile.TarInfo(file.name)
        entry.size = file.stat().st_size
        yield entry.tobuf()
        with file.open("rb") as content:
            yield from iter(lambda: content.read(1 << 20), b"")
        yield bytes(-entry.size % tarfile.BLOCKSIZE + 2 * tarfile.BLOCKSIZE)

    api.put_archive(container, _TRANSFER, archive())


def _copy_out(api: Any, container: str, file: Path) -> None:
    chunks, _ = api.get_archive(container, f"{_TRANSFER}/{file.name}")
    with tempfile.TemporaryFile(dir=file.parent) as download:
        download.writelines(chunks)
        download.seek(0)
        with tarfile.open(fileobj=download, mode="r:") as archive, outputfile.writing(file) as target:
            content = archive.extractfile(file.name)
            assert content
            shutil.copyfileobj(content, target)


# -- in the container --


def serves_admin() -> bool:
    """Return whether our user may have nothing but Docker, so that advice must name commands of Compose."""
    return _FOR_ADMIN in os.environ


def _prepare(spec: Spec, pods: Path) -> None:
    from minik8s.cluster.certs.certificates import Pki  # noqa: PLC0415

    home = Home(spec.name)
    with home.locked(lambda: print("waiting for another mk8s command on this cluster to finish")):
        home.create()
        spec.save(home)
        for link in (*home.path.glob("etcd/*"), *home.path.glob("nodes/*")):
            link.unlink()
        links = {home.etcd(member): Path("/data", member) for member in spec.members}
        for link, target in (links | {home.node(node): pods / node for node in spec.node_names}).items():
            target.mkdir(exist_ok=True)
            link.parent.mkdir(exist_ok=True)
            link.symlink_to(target)
        if (PKI / "ca.key").exists():  # not before the first start
            copy_authorities(PKI, home.pki)
            pki = Pki(home.pki)
            pki.authority("etcd/ca", "etcd-ca")
            pki.ensure(Request("apiserver-etcd-client", "kube-apiserver-etcd-client", client=True, authority="etcd/ca"))
            with contextlib.suppress(ClusterError):  # a restore must be able to replace a damaged CA
                pki.authority("ca", "kubernetes")
                pki.ensure(Request("admin", "kubernetes-admin", ("system:masters",), client=True))
                access = kubeconfig.Access(spec.name, API_SERVER, "admin", "admin")
                kubeconfig.save(home.own_kubeconfig, kubeconfig.render(access, pki))


def copy_authorities(source: Path, target: Path) -> None:
    (target / "etcd").mkdir(mode=0o700, parents=True, exist_ok=True)
    for name in AUTHORITIES:
        if (source / name).exists():
            statefile.write(target / name, (source / name).read_bytes())


if __name__ == "__main__":
    described = orjson.loads(os.environ[TOOLBOX_VARIABLE])
    _prepare(Spec.from_dict(described["spec"]), Path(described["pods"]))
    os.execvp(sys.argv[1], sys.argv[1:])

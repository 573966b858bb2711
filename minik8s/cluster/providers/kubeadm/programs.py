"""Installs our programs on a node, under the names of upstream's, and the user's Kubernetes tools.

The interpreter and the packages may be anywhere on the machine, such as in a home directory, which a node does not
see. So they are mounted read-only in ``/opt/minik8s``, and ``/usr/local/bin`` links to scripts there. A pod needs only
that one hostPath, and its manifest stays valid when the installation moves.
"""

import os
import re
import shutil
import sysconfig
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

from minik8s.cluster.host import filesystem
from minik8s.cluster.host.filesystem import Bind
from minik8s.cluster.planning.upstream import selection
from minik8s.cluster.state.spec import Spec
from minik8s.util.host import installation as own

DIRECTORY = "/opt/minik8s"
_PYTHON = f"{DIRECTORY}/python"
CLUSTER_DNS = "minik8s.proxy.clusterdns"
_MODULES = {
    "cluster-dns": CLUSTER_DNS,
    "etcd": "minik8s.cluster.providers.kubeadm.etcd",
    "kube-apiserver": "minik8s.apiserver",
    "kube-controller-manager": "minik8s.controllers",
    "kube-proxy": "minik8s.proxy",
    "kube-scheduler": "minik8s.scheduler",
    "kubelet": "minik8s.kubelet",
    "local-path-provisioner": "minik8s.controllers",
    "mk8s": "minik8s.cli",
}
_AFTER_API = "minik8s.cluster.providers.kubeadm.afterapi"
_MODULE = re.compile(r" -m (\S+)")
_TOOLS = ("crictl", "etcdctl", "etcdutl", "kubectl")


@dataclass
class Installation:
    """What a node needs of this machine. ``interpreter`` is a path on the node, ``environment`` a line of shell.

    ``upstream`` names the programs whose binaries are among the ``mounts``, and take the place of ours.
    """

    mounts: list[Bind]
    interpreter: str
    environment: str
    upstream: list[str] = field(default_factory=list)

    def script(self, name: str, interpreter: str) -> str:
        """Return the lines of shell that run one of our programs with the arguments ``"$@"``."""
        return f'{self.environment}\nexec {interpreter} -P -S -m {_MODULES[name]} "$@"\n'


def find(spec: Spec) -> Installation:
    """Locate our own code, the tools on ``PATH``, and the cluster's upstream binaries."""
    installation = find_own()
    for name in _TOOLS:
        if tool := shutil.which(name):
            installation.mounts.append(Bind(os.path.realpath(tool), f"{DIRECTORY}/bin/{name}", readonly=True))
    for process, binary in selection.programs(spec).items():
        name = selection.BINARIES[selection.component_of(process)]
        installation.mounts.append(Bind(os.path.realpath(binary), f"{DIRECTORY}/libexec/{name}", readonly=True))
        installation.upstream.append(name)
    return installation


def find_own() -> Installation:
    """Locate the running interpreter and its packages."""
    prefix = own.prefix()
    libraries = {path: f"{DIRECTORY}/lib/{number}" for number, path in enumerate(own.packages())}
    environment = f"export PYTHONPATH={':'.join(libraries.values())}"
    if sysconfig.get_config_var("Py_ENABLE_SHARED"):
        environment += f" LD_LIBRARY_PATH={_PYTHON}/lib"

    mounts = [
        Bind(os.path.realpath(part), os.path.normpath(f"{target}/{os.path.relpath(part, directory)}"), readonly=True)
        for directory, target in {prefix: _PYTHON, **libraries}.items()
        for part in own.needed_in(directory)
    ]
    if data := own.descriptions():
        mounts.append(Bind(data, f"{DIRECTORY}/share", readonly=True))
        environment += f" MK8S_DESCRIPTIONS_DIR={DIRECTORY}/share"
    return Installation(mounts, f"{_PYTHON}/{os.path.relpath(own.interpreter(), prefix)}", environment)


def wrappers() -> list[str]:
    """Return the tools on ``PATH`` that start another program: scripts, and links to a version manager."""
    wrapped = []
    for name in _TOOLS:
        tool = shutil.which(name)
        if tool is None or not os.access(tool, os.R_OK):
            continue
        with open(tool, "rb") as file:
            is_script = file.read(2) == b"#!"
        if is_script or name not in Path(tool).resolve().name:
            wrapped.append(tool)
    return wrapped


def reinstall(installation: Installation, namespace: str) -> None:
    """Install the programs on a running node. Its processes and containers keep those with which they started."""
    sources = [mount.source for mount in installation.mounts]
    filesystem.refurnish(namespace, sources, partial(install, installation))


def are_stale() -> bool:
    """On a node, return whether a script runs a module by a name that it has only in another release, or the
    node shows all of a checkout or of the interpreter's prefix.
    """
    if os.path.ismount(_PYTHON):  # stored by <= 0.8.0
        return True
    current = {*_MODULES.values(), _AFTER_API}
    scripts = (Path(DIRECTORY, "bin", name) for name in _MODULES)
    return any(not current.issuperset(_MODULE.findall(script.read_text())) for script in scripts if script.is_file())


def install(installation: Installation) -> None:
    """Install the programs on the node that :func:`filesystem.create` is building."""
    filesystem.mount_tmpfs(DIRECTORY)
    for directory in (f"{DIRECTORY}/bin", f"{DIRECTORY}/libexec", "/usr/local/bin"):
        os.makedirs(directory, exist_ok=True)
    for mount in installation.mounts:
        filesystem.bind(mount)
    for name in _MODULES:
        executable = Path(DIRECTORY, "libexec", name)  # ps and ss show this name
        script = Path(DIRECTORY, "bin", name)
        if name in installation.upstream:
            wait = "" if name == "kube-apiserver" else f"{installation.interpreter} -P -S -m {_AFTER_API} "
            script.write_text(f'#!/bin/sh\n{installation.environment}\nexec {wait}{executable} "$@"\n')
        else:
            executable.symlink_to(installation.interpreter)
            script.write_text(f"#!/bin/sh\n{installation.script(name, str(executable))}")
        script.chmod(0o755)
    for program in Path(DIRECTORY, "bin").iterdir():
        link = Path("/usr/local/bin", program.name)
        link.unlink(missing_ok=True)
        link.symlink_to(program)

"""Write ``etcd``, ``kube-apiserver`` and ``kubectl`` as scripts that run minik8s, and print their directory."""

import hashlib
import json
import shlex
import shutil
import sys
from collections.abc import Sequence
from pathlib import Path

from minik8s.cli import flags
from minik8s.cli.command import declare_local
from minik8s.cli.local import faultflags
from minik8s.cli.local.faultflags import FaultFlags
from minik8s.cluster import ClusterError
from minik8s.cluster.state import disk, home
from minik8s.util.host import statefile, system

_HEADER = "#!/bin/sh\n# Written by mk8s envtest.\n"
_PYTHON = (sys.executable, "-P", "-m")
#: Where our API server's defaults differ. The suite's flags come later, and override these.
_UPSTREAM_DEFAULTS = ("--allow-privileged=false",)


class EnvtestOptions(FaultFlags):
    controllers: bool = flags.boolean("also run the controller manager and the scheduler")
    node: bool = flags.boolean("also run a node, so that pods run; implies --controllers")
    bin_dir: Path | None = flags.optional(Path, "where to write them (default: below $MK8S_HOME/.envtest)")
    faults: faultflags.Seed | None = faultflags.seed_flag("the suite's watches")
    fault_kinds: list[str] | None = faultflags.kinds_flag("watch")


@declare_local(
    "envtest",
    EnvtestOptions,
    "Write the programs that controller-runtime's envtest starts, and print their directory.\n\n"
    'Example: KUBEBUILDER_ASSETS="$(mk8s envtest)" go test ./...',
    flag_error_code=2,
)
def main(options: EnvtestOptions) -> int:
    """Write the scripts for the mode that the flags select, and print their directory."""
    faultflags.check(options)
    mode = "controllers" if options.controllers else "apiserver"
    if options.node:
        mode = "node"
    if options.node and not system.LINUX:
        print(f"error: --node: {system.NO_CONTAINERS}", file=sys.stderr)
        return 1

    settings = None if options.faults is None else _fault_settings(options)
    # Suites with other faults, or none, may be running at the same time.
    name = f"{mode}-faults-{hashlib.sha256(settings.encode()).hexdigest()[:8]}" if settings else mode
    try:
        directory = (options.bin_dir or home.root() / ".envtest" / name).absolute()
        log = directory / "faults.log"
        repeat = shlex.join(faultflags.without_seed(options.argv))
        launcher = [*_PYTHON, "minik8s.cli.envtest.faults", settings, repeat, str(log)] if settings else []
        write(directory, mode, launcher)
    except (ClusterError, OSError) as error:
        print(f"error: {disk.explain(error)}", file=sys.stderr)
        return 1
    if settings:
        print(f"The API server reports its faults when the suite stops it, also in {log}", file=sys.stderr)
    print(directory)
    return 0


def _fault_settings(options: EnvtestOptions) -> str:
    """Return the JSON that configures the API server's faults. Without a seed, each start draws one."""
    seed = {} if options.faults == "random" else {"seed": str(options.faults)}
    rates = faultflags.rates(options, faultflags.WATCH_KINDS)
    return json.dumps({**seed, "rates": rates, "spare": faultflags.spared(options)})


def write(directory: Path, mode: str, launcher: Sequence[str] = ()) -> None:
    """Write the ``etcd``, ``kube-apiserver`` and ``kubectl`` wrapper scripts into ``directory``.

    ``mode`` says how much the ``kube-apiserver`` script starts: ``apiserver``, ``controllers`` or ``node``. It does
    so through the command ``launcher``, if given. Raises ClusterError, and changes nothing, if that would overwrite a
    program that ``mk8s envtest`` did not write.
    """
    apiserver = ["minik8s.apiserver"] if mode == "apiserver" else ["minik8s.cli.envtest.controlplane", mode]
    kubectl = shutil.which("kubectl")
    commands = {
        "etcd": [*_PYTHON, "minik8s.etcd_raft"],
        "kube-apiserver": [*launcher, *_PYTHON, *apiserver, *_UPSTREAM_DEFAULTS],
        "kubectl": [kubectl] if kubectl and not _is_ours(Path(kubectl)) else [*_PYTHON, "minik8s.cli"],
    }
    for name in commands:
        program = directory / name
        if program.exists() and program.stat().st_size and not _is_ours(program):
            raise ClusterError(f"{program} was not written by mk8s envtest: choose another --bin-dir, or remove it")
    directory.mkdir(parents=True, exist_ok=True)
    for name, command in commands.items():
        script = f'{_HEADER}exec {shlex.join(command)} "$@"\n'
        statefile.write(directory / name, script.encode(), mode=0o755)


def _is_ours(program: Path) -> bool:
    with program.open("rb") as file:
        return file.read(len(_HEADER)) == _HEADER.encode()

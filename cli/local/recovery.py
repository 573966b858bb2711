"""The output of ``mk8s backup``, ``mk8s store`` and ``mk8s rotate-ca``."""

import asyncio
import os
import signal
from collections.abc import Callable
from functools import wraps
from pathlib import Path

from minik8s.cli import flags
from minik8s.cli.command import declare_local
from minik8s.cli.local.clusterflags import ListPhasesFlags, NameOptions
from minik8s.cli.local.reporting import interrupt, report
from minik8s.cluster import ClusterError
from minik8s.cluster.machines import storepeers
from minik8s.cluster.operations.health import lockouts
from minik8s.cluster.operations.recovery import backup, rotation, saving
from minik8s.cluster.operations.store import repair, storespace
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.registry import provider_of
from minik8s.cluster.state import selection
from minik8s.cluster.state.clone import CLONE_VARIABLE, COMPOSE
from minik8s.cluster.state.home import Home

_BYTES_PER_MEGABYTE = 1e6


def _reporting[OptionsT](command: Callable[[OptionsT], None]) -> Callable[[OptionsT], int]:
    """Decorate a command, so that a signal interrupts it and its failure is printed and becomes the exit code."""

    @wraps(command)
    def run(options: OptionsT) -> int:
        signal.signal(signal.SIGTERM, interrupt)  # so that partial files are removed
        if signal.getsignal(signal.SIGHUP) == signal.SIG_DFL:  # not under nohup
            signal.signal(signal.SIGHUP, interrupt)
        try:
            command(options)
        except BrokenPipeError:
            raise
        except Exception as error:
            return report(error)
        return 0

    return run


def _beside_data(options: NameOptions, command: str, *arguments: str, output: Path | None = None) -> Home:
    """Return the cluster if its data are here. If not, run the command where they are, and exit with its code."""
    home = Home(selection.cluster(options.name))
    words = [*command.split(), f"--name={home.name}", *arguments]
    if (code := provider_of(home).data.run_beside_data(words, output=output)) is not None:
        raise SystemExit(code)
    return home


class BackupSaveOptions(NameOptions):
    file: str = flags.argument("FILE", "the file to create, a gzipped tar archive")


@declare_local("backup save", BackupSaveOptions, "Save a cluster's objects, volumes, keys and settings to a file.")
@_reporting
def save_backup(options: BackupSaveOptions) -> None:
    file = Path(options.file)
    saving.check_target(Home(selection.cluster(options.name)), file.absolute())
    home = _beside_data(options, "backup save", output=file)
    saving.save(home, file.absolute(), Progress())
    megabytes = file.stat().st_size / _BYTES_PER_MEGABYTE
    print(f"cluster {home.name} is saved in {file} ({megabytes:.1f} MB), with its keys and Secrets")


class BackupRestoreOptions(ListPhasesFlags):
    file: str = flags.argument("FILE", "the backup")
    name: str | None = flags.optional(str, "name of the cluster to make (default: that of the saved one)")
    replace: bool = flags.boolean("stop a cluster of that name, and move it aside")


@declare_local(
    "backup restore", BackupRestoreOptions, "Make a stopped cluster from a file that mk8s backup save wrote."
)
@_reporting
def restore_backup(options: BackupRestoreOptions) -> None:
    file = Path(options.file)
    if not file.exists():
        raise ClusterError(f"{file}: there is no such file")
    if not file.is_file():  # a backup is read more than once
        raise ClusterError(f"{file} is not a regular file: name the file that mk8s backup save wrote")
    in_admin = COMPOSE if CLONE_VARIABLE in os.environ else ""
    home = Home(options.name or in_admin or backup.saved_name(file))
    backup.restore(file, home, Progress(), replace=options.replace, dry_run=options.dry_run)
    if selection.TOOLBOX_VARIABLE not in os.environ and not options.dry_run:
        place = f" in {home.path}" if home.exists() else ""
        print(f"cluster {home.name} is restored{place}; start it with: {provider_of(home).start_command}")


@declare_local(
    "store check",
    NameOptions,
    "Name damaged members, corrupt objects and whatever stops writes. Exit with 0 only if there is none.",
)
@_reporting
def check_store(options: NameOptions) -> None:
    if problems := _write_problems(Home(selection.cluster(options.name))):
        raise ClusterError("\n".join(problems))
    home = _beside_data(options, "store check")
    spec = repair.local_spec(home)
    problems = repair.problems(home, repair.examine(home))
    problems += asyncio.run(storepeers.problems(home, spec, is_running=provider_of(home).is_running()))
    if problems:
        raise ClusterError("\n".join(problems))
    print(f"the store of cluster {home.name} is sound: every member can be read, and every object decoded")


def _write_problems(home: Home) -> list[str]:
    """Return why a cluster cannot write, whatever the state of its members' files."""
    provider = provider_of(home)
    is_running = provider.is_running()
    is_in_toolbox = selection.TOOLBOX_VARIABLE in os.environ  # the command that started us has asked the API
    problems = [] if is_in_toolbox else lockouts.problems(provider)
    if not problems and is_running and provider.data.is_beside_data and asyncio.run(storespace.is_full(home)):
        problems.append(str(lockouts.full_store(f" --name {home.name}")))
    return problems


@declare_local(
    "store compact",
    NameOptions,
    "Drop the store's history, return its space, and lift the alarm of a full store. No object changes.",
)
@_reporting
def compact_store(options: NameOptions) -> None:
    provider = provider_of(Home(selection.cluster(options.name)))
    provider.require_running()
    provider.data.make_room()
    storespace.compact(_beside_data(options, "store compact"), Progress())


class StoreRepairOptions(NameOptions):
    from_: str = flags.string(
        "give this member's data to all; or the client URL of a member on another machine, to copy from",
        placeholder="MEMBER",
    )


@declare_local(
    "store repair", StoreRepairOptions, "Replace store members that are damaged, or that the others went on without."
)
@_reporting
def repair_store(options: StoreRepairOptions) -> None:
    home = _beside_data(options, "store repair", f"--from={options.from_}")
    repaired = repair.repair(home, Progress(), options.from_)
    print(f"the store of cluster {home.name} {'is repaired' if repaired else 'has no damaged member'}")


@declare_local(
    "store reset", NameOptions, "After the store has lost its quorum for good, go on with this machine's data alone."
)
@_reporting
def reset_store(options: NameOptions) -> None:
    home = _beside_data(options, "store reset")
    repair.reset(home, Progress())
    provider = provider_of(home)
    start = "" if provider.is_running() else f"; start it with: {provider.start_command}"
    print(f"the store of cluster {home.name} now has only this machine's members{start}")
    print("the other control planes are removed: join new ones, or bring one back with mk8s store repair on it")


class StoreDeleteOptions(NameOptions):
    keys: list[str] = flags.arguments("KEY", "a key that mk8s store check names")


@declare_local("store delete", StoreDeleteOptions, "Delete corrupt objects from the store.")
@_reporting
def delete_keys(options: StoreDeleteOptions) -> None:
    repair.delete(_beside_data(options, "store delete", "--", *options.keys), options.keys, Progress())
    print(*(f"{key} deleted" for key in options.keys), sep="\n")


class RotateCaOptions(NameOptions, ListPhasesFlags):
    """The command has no flags of its own."""


@declare_local(
    "rotate-ca",
    RotateCaOptions,
    "Replace all CAs and the service-account key, which ends every certificate and token. The cluster restarts with "
    "its objects and volumes, and its other machines must join again.",
)
@_reporting
def rotate_ca(options: RotateCaOptions) -> None:
    home = Home(selection.cluster(options.name))
    others = rotation.rotate(home, Progress(), dry_run=options.dry_run)
    if selection.TOOLBOX_VARIABLE in os.environ or options.dry_run:
        return
    print(f"cluster {home.name} has new keys: replace every copy of its kubeconfig, and save a new backup")
    if others:
        print(f"these machines trust the old keys until they join again, keeping their volumes: {', '.join(others)}")
        print(f"run on each what this prints: mk8s token create --print-join-command --name {home.name}")
        print("for a control plane, add --control-plane")

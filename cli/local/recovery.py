"""The output of ``mk8s backup``, ``mk8s store`` and ``mk8s rotate-ca``."""

from __future__ import annotations

import asyncio
import os
import signal
from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING, Any

from minik8s.cli.local.lifecycle import interrupt, report
from minik8s.cli.util.arguments import parser_for
from minik8s.cluster import ClusterError
from minik8s.cluster.machines import storepeers
from minik8s.cluster.operations.health import lockouts
from minik8s.cluster.operations.store import storespace
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.registry import provider_of
from minik8s.cluster.state import selection
from minik8s.cluster.state.home import Home

if TYPE_CHECKING:
    from minik8s.cli.options.commands import (
        BackupRestoreOptions,
        BackupSaveOptions,
        NameOptions,
        RotateCaOptions,
        StoreDeleteOptions,
        StoreRepairOptions,
    )

_BYTES_PER_MEGABYTE = 1e6


def save(argv: list[str]) -> int:
    return _run(_save, "backup save", argv)


def restore(argv: list[str]) -> int:
    return _run(_restore, "backup restore", argv)


def check(argv: list[str]) -> int:
    return _run(_check, "store check", argv)


def repair(argv: list[str]) -> int:
    return _run(_repair, "store repair", argv)


def reset(argv: list[str]) -> int:
    return _run(_reset, "store reset", argv)


def compact(argv: list[str]) -> int:
    return _run(_compact, "store compact", argv)


def delete(argv: list[str]) -> int:
    return _run(_delete, "store delete", argv)


def rotate_ca(argv: list[str]) -> int:
    return _run(_rotate_ca, "rotate-ca", argv)


def _run(command: Callable[[Any], None], name: str, argv: list[str]) -> int:
    options = parser_for(name, {"file": Path}).parse_args(argv)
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


def _beside_data(options: NameOptions, command: str, *arguments: str, output: Path | None = None) -> Home:
    """Return the cluster if its data are here. If not, run the command where they are, and exit with its code."""
    home = Home(selection.cluster(options.name))
    words = [*command.split(), f"--name={home.name}", *arguments]
    if (code := provider_of(home).data.run_beside_data(words, output=output)) is not None:
        raise SystemExit(code)
    return home


def _save(options: BackupSaveOptions) -> None:
    from minik8s.cluster.operations.recovery import backup

    backup.check_target(Home(selection.cluster(options.name)), options.file.absolute())
    home = _beside_data(options, "backup save", output=options.file)
    backup.save(home, options.file.absolute(), Progress())
    megabytes = options.file.stat().st_size / _BYTES_PER_MEGABYTE
    print(f"cluster {home.name} is saved in {options.file} ({megabytes:.1f} MB), with its keys and Secrets")


def _restore(options: BackupRestoreOptions) -> None:
    from minik8s.cluster.operations.recovery import backup

    if not options.file.is_file():
        raise ClusterError(f"{options.file}: there is no such file")
    in_admin = selection.COMPOSE if selection.CLONE_VARIABLE in os.environ else ""
    home = Home(options.name or in_admin or backup.saved_name(options.file))
    backup.restore(options.file, home, Progress(), replace=options.replace, dry_run=options.dry_run)
    if selection.TOOLBOX_VARIABLE not in os.environ and not options.dry_run:
        place = f" in {home.path}" if home.exists() else ""
        print(f"cluster {home.name} is restored{place}; start it with: {provider_of(home).start_command}")


def _check(options: NameOptions) -> None:
    from minik8s.cluster.operations.store import repair

    if problems := _write_problems(Home(selection.cluster(options.name))):
        raise ClusterError("\n".join(problems))
    home = _beside_data(options, "store check")
    spec = repair.local_spec(home)
    problems = repair.problems(home, repair.examine(home, spec))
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


def _compact(options: NameOptions) -> None:
    provider = provider_of(Home(selection.cluster(options.name)))
    provider.require_running()
    provider.data.make_room()
    storespace.compact(_beside_data(options, "store compact"), Progress())


def _repair(options: StoreRepairOptions) -> None:
    from minik8s.cluster.operations.store import repair

    home = _beside_data(options, "store repair", f"--from={options.from_}")
    repaired = repair.repair(home, Progress(), options.from_)
    print(f"the store of cluster {home.name} {'is repaired' if repaired else 'has no damaged member'}")


def _reset(options: NameOptions) -> None:
    from minik8s.cluster.operations.store import repair

    home = _beside_data(options, "store reset")
    repair.reset(home, Progress())
    provider = provider_of(home)
    start = "" if provider.is_running() else f"; start it with: {provider.start_command}"
    print(f"the store of cluster {home.name} now has only this machine's members{start}")
    print("the other control planes are removed: join new ones, or bring one back with mk8s store repair on it")


def _delete(options: StoreDeleteOptions) -> None:
    from minik8s.cluster.operations.store import repair

    repair.delete(_beside_data(options, "store delete", "--", *options.keys), options.keys, Progress())
    print(*(f"{key} deleted" for key in options.keys), sep="\n")


def _rotate_ca(options: RotateCaOptions) -> None:
    from minik8s.cluster.operations.recovery import rotation

    home = Home(selection.cluster(options.name))
    others = rotation.rotate(home, Progress(), dry_run=options.dry_run)
    if selection.TOOLBOX_VARIABLE in os.environ or options.dry_run:
        return
    print(f"cluster {home.name} has new keys: replace every copy of its kubeconfig, and save a new backup")
    if others:
        print(f"these machines trust the old keys until they join again, keeping their volumes: {', '.join(others)}")
        print(f"run on each what this prints: mk8s token create --print-join-command --name {home.name}")
        print("for a control plane, add --control-plane")

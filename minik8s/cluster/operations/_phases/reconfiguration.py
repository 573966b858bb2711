"""Changes the components' flags: notices edited files, checks the new settings, and goes back if they do not work."""

import asyncio
import copy
import os
from collections.abc import Callable
from typing import Any, cast

from minik8s.cluster import ClusterError
from minik8s.cluster.deadline import STALL_TIMEOUT
from minik8s.cluster.operations._phases import runner
from minik8s.cluster.operations._phases.journal import Journal
from minik8s.cluster.operations._phases.runner import Phase
from minik8s.cluster.operations._rewrites import userfiles
from minik8s.cluster.planning import flagfiles
from minik8s.cluster.planning.fullplan import full_plan
from minik8s.cluster.planning.overrides import MODULES
from minik8s.cluster.planning.plan import flags_of
from minik8s.cluster.processes import control, flagcheck
from minik8s.cluster.progress import Progress
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.componentbase import wait

#: The journal's fact with the flags that last worked.
_PREVIOUS = "previous"


def apply(
    spec: Spec, stored: Spec | None, home: Home, progress: Progress, start: Callable[[], None], *, is_requested: bool
) -> None:
    """Check the flags of ``spec``, and call ``start``, which stores it and waits until the cluster is usable.

    If that fails, a running cluster gets its previous flags back. The caller holds the cluster's lock.
    """
    edited = check(spec, stored, home, progress, is_requested=is_requested)
    journal = Journal(home, "flags", f"mk8s up --name {home.name} --config FILE")

    def restart() -> None:
        _stop_readers(edited, home, progress)
        start()

    if stored and control.supervisor_alive(home) and _can_go_back(spec, stored, home, edited):
        if _flag_settings(spec) != _flag_settings(stored):
            journal.facts.setdefault(_PREVIOUS, _flag_settings(stored))
        if previous := journal.facts.get(_PREVIOUS):
            phase = Phase("restart", "restart the components", restart, undo=lambda: _go_back(home, previous, progress))
            runner.run([phase], journal, progress)
            return
    restart()
    journal.finish()


def _can_go_back(spec: Spec, stored: Spec, home: Home, edited: set[str]) -> bool:
    """Return whether the flags alone change, and safely: new encryption keys may be in use at once."""
    same_processes = spec.node_names == stored.node_names and _has_same_binaries(spec, stored)
    return same_processes and not _changes_encryption(spec, stored, home, edited)


def _has_same_binaries(spec: Spec, stored: Spec) -> bool:
    """Return whether both run the same programs, as the supervisor's own processes."""
    is_supervised = not spec.uses_compose and not spec.has_kubeadm_layout
    return is_supervised and spec.settings.get("upstream") == stored.settings.get("upstream")


def _changes_encryption(spec: Spec, stored: Spec, home: Home, edited: set[str]) -> bool:
    config, previous = (userfiles.path_of(each, home, flagfiles.ENCRYPTION) for each in (spec, stored))
    return config != previous or f"{flagfiles.ENCRYPTION}={config}" in edited


def _flag_settings(spec: Spec) -> dict[str, Any]:
    return {"flags": spec.settings.get("flags", {}), "replaced-flags": spec.settings.get("replaced-flags", [])}


def _with_flags(spec: Spec, flag_settings: dict[str, Any]) -> Spec:
    changed = copy.deepcopy(spec)
    cast("dict[str, Any]", changed.settings).update(flag_settings)
    return changed


def _go_back(home: Home, previous: dict[str, Any], progress: Progress) -> None:
    from minik8s.cluster.operations.health import readiness  # slow to import

    progress.note("going back to the previous flags")
    spec = _with_flags(Spec.load(home), previous)
    spec.save(home)
    control.ask_once(home, {"do": "reload"})
    plan = full_plan(spec, home)
    try:
        asyncio.run(wait.within(readiness.all_healthy(home, plan.processes), STALL_TIMEOUT))
    except TimeoutError:
        raise ClusterError(asyncio.run(readiness.describe_unhealthy(home, plan, STALL_TIMEOUT))) from None


def check(spec: Spec, stored: Spec | None, home: Home, progress: Progress, *, is_requested: bool) -> set[str]:
    """Record the versions of the flags' files in ``spec``, and return the flags whose files changed since ``stored``.

    Raises ClusterError for flags or files that their component refuses, and for a change of the encryption that loses
    objects. A stopped cluster is checked only if new flags ``is_requested``: a plain resume must start, so that the
    cluster can be repaired.
    """
    if spec.has_kubeadm_layout:  # the paths are a node's
        return set()
    known = stored.settings.get("file-versions", {}) if stored else {}
    groups = [*spec.settings.get("flags", {}).values(), flags_of(**spec.settings.get("store-elsewhere", {}))]
    arguments = [argument for group in groups for argument in group if flagfiles.is_copied(argument)]
    versions = dict(zip(arguments, map(os.path.basename, flagfiles.pack(arguments)["flags"]), strict=True))
    # A copy from another machine has its version for a name.
    edited = {flag for flag, version in versions.items() if version != known.get(flag, os.path.basename(flag))}
    if stored and (is_requested or control.supervisor_alive(home)):
        if _changes_encryption(spec, stored, home, edited):
            _require_readable(spec, home, progress)
        if _has_same_binaries(spec, stored) and (edited or _flag_settings(spec) != _flag_settings(stored)):
            _validate(spec, stored, home, edited)
    if versions or known:
        spec.settings["file-versions"] = versions
    return edited


def _validate(spec: Spec, stored: Spec, home: Home, edited: set[str]) -> None:
    """Have each component whose flags or files change validate them. Replicas that change alike need it only once."""
    before = {process.name: set(process.flags) for process in full_plan(stored, home).processes}
    affected = {}
    for process in full_plan(_with_flags(stored, _flag_settings(spec)), home).processes:
        changes = (set(process.flags) ^ before.get(process.name, set())) | edited.intersection(process.flags)
        if changes and process.module in MODULES.values() and not process.program:
            affected[process.module, frozenset(changes)] = process
    for process in affected.values():
        flagcheck.validate(process)


def _stop_readers(edited: set[str], home: Home, progress: Progress) -> None:
    """Stop the processes that run with one of the ``edited`` flags. The next reload starts them again."""
    running = full_plan(Spec.load(home), home).processes if edited and control.supervisor_alive(home) else []
    if names := [process.name for process in running if not edited.isdisjoint(process.flags)]:
        progress.done(f"restarting {', '.join(names)}, whose files have changed")
        control.ask_once(home, {"do": "remove", "names": names})


def _require_readable(spec: Spec, home: Home, progress: Progress) -> None:
    from minik8s.cluster.machines import sharedsettings  # these are slow to import
    from minik8s.cluster.operations._rewrites import localize
    from minik8s.cluster.operations.recovery import repair

    try:
        values = repair.stored_values(home, spec)
    except sharedsettings.StoreUnavailable as error:
        progress.note(f"not checked whether the encryption keys can read the stored objects: {error}")
        return
    if keys := localize.unreadable(values, spec, home):
        raise ClusterError(
            f"the new encryption configuration cannot read {len(keys)} of the stored objects, such as {keys[0]}, so "
            "it was not applied. Put the previous key, or the provider identity, back as the last one before anything "
            "restarts. Run up again, and rewrite the objects: mk8s get secrets -A -o json | mk8s replace -f -\n"
            f"If the key is lost for good: mk8s store delete {keys[0]} --name {home.name}"
        )

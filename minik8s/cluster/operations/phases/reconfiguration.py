"""Changes a cluster's settings: notices edited files, validates the new flags, and goes back if they do not work."""

import copy
import os
from collections.abc import Mapping
from functools import partial
from typing import Any

from minik8s.cluster.operations.phases import kubeletswitch, verify
from minik8s.cluster.operations.rewrites import userfiles
from minik8s.cluster.operations.workflow.baselines import KUBELET_SWITCH
from minik8s.cluster.operations.workflow.journal import Journal
from minik8s.cluster.operations.workflow.runner import Phase, Step, Undo
from minik8s.cluster.planning import flagfiles
from minik8s.cluster.planning.components import components
from minik8s.cluster.planning.fullplan import full_plan
from minik8s.cluster.planning.overrides import MODULES
from minik8s.cluster.planning.parts import Process
from minik8s.cluster.planning.plan import flags_of
from minik8s.cluster.planning.upstream.selection import nodes_with
from minik8s.cluster.processes import control, flagcheck
from minik8s.cluster.progress import Progress
from minik8s.cluster.state.config import stored_key
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec

#: The journal's fact with the settings that last worked. None stands for one that was not set.
_PREVIOUS = "previous"
#: The settings that only describe others, and so go back with them.
_RECORDS = (stored_key("file_versions"), stored_key("synced"))
#: With these, other programs or machines get at the cluster's data, so there is no safe way back.
_IRREVERSIBLE = {
    stored_key("upstream"),
    stored_key("hollow"),
    stored_key("machines"),
    stored_key("store_address"),
    stored_key("wireguard"),
}
#: These change the flags of components that exist already.
_OF_FLAGS = {stored_key("flags"), stored_key("replaced_flags"), stored_key("proxy_mode")}


class Change:
    """What changes from ``stored`` to ``spec``, which gets the versions of its flags' files.

    A stopped cluster is checked only if the change ``is_requested``: a plain resume must start, for its repair.
    Creating it records the versions of the flags' files in ``spec``, and takes over the previous settings that an
    interrupted change has left in the journal.
    """

    def __init__(self, spec: Spec, stored: Spec, journal: Journal, progress: Progress, *, is_requested: bool) -> None:
        self._spec = spec
        self._stored = copy.deepcopy(stored)
        self._journal = journal
        self._home = journal.home
        self._progress = progress
        self._is_running = bool(control.supervisor_alive(journal.home))
        self._is_checked = is_requested or self._is_running
        #: The flags whose files have changed.
        self.edited = record_versions(spec)
        names = (self._stored.config | spec.config).save().keys() - {stored_key("removed_nodes"), *_RECORDS}
        new = spec.config.select(names)
        changed = {name: old for name, old in self._stored.config.select(names).items() if old != new[name]}
        self._previous: dict[str, Any] = changed | journal.facts.pop(_PREVIOUS, {})

    def check(self) -> None:
        """Raise ClusterError if a component refuses its flags or files, or the new encryption would lose objects."""
        if not self._is_checked:
            return
        if self._changes_encryption():
            from minik8s.cluster.operations.phases import encryption  # noqa: PLC0415

            encryption.require_readable(self._spec, self._home, self._progress)
        if stored_key("upstream") in self._previous:  # the flags may be meant for the other binary
            return
        alike = {(process.module, frozenset(flags)): process for process, flags in self.affected()}
        for process in alike.values():
            if process.module in MODULES.values() and not process.program:
                flagcheck.validate(process)

    def affected(self) -> list[tuple[Process, set[str]]]:
        """List the existing components whose flags change, each with the flags that it gains, loses or reads again."""
        names = self._previous.keys() & _OF_FLAGS
        if not names and not self.edited:
            return []

        def planned(settings: Mapping[str, Any]) -> list[Process]:
            spec = copy.deepcopy(self._stored)
            _update(spec, {name: settings.get(name) for name in names})
            return _components(spec, self._home)

        before = {process.name: set(process.flags) - self.edited for process in planned(self._previous)}
        wanted = planned(self._spec.config.select(names))
        changes = [(each, set(each.flags) ^ before.get(each.name, set())) for each in wanted]
        return [(process, flags) for process, flags in changes if flags]

    def phases(self, restart: Step) -> list[Phase]:
        """Return the phase that precedes the launch, if anything changes. ``restart`` launches the spec, and waits."""
        names = sorted([*self._previous.keys() - set(_RECORDS), *(self.edited if self._is_running else ())])
        if not names:
            return []
        undo: Step | Undo = Undo.IMPOSSIBLE
        if self._can_go_back():
            previous = self._stored.config.select(_RECORDS) | self._previous
            self._journal.facts[_PREVIOUS] = previous
            undo = partial(self._go_back, previous, restart)
        stop_readers = partial(_stop_readers, self.edited, self._home, self._progress)
        return [Phase("settings", f"apply {', '.join(names)}", stop_readers, undo=undo)]

    def verification(self) -> list[Phase]:
        """Return the phase that waits for the workloads."""
        switched = set(nodes_with(self._spec, "kubelet")) ^ set(nodes_with(self._stored, "kubelet"))
        if (switched and self._is_running) or KUBELET_SWITCH in self._journal.facts:
            return [kubeletswitch.verification(switched, self._journal, self._progress)]
        if not (self._is_running and (self._previous or self.edited)):
            return []
        return [verify.workloads(self._journal, self._progress, restarts_pods=False, warns=False)]

    def _can_go_back(self) -> bool:
        """Return whether the settings alone change, and safely: new encryption keys may be in use at once."""
        same_size = (self._spec.node_names, self._spec.apiservers) == (self._stored.node_names, self._stored.apiservers)
        is_safe = _IRREVERSIBLE.isdisjoint(self._previous) and not self._changes_encryption()
        return bool(self._previous) and same_size and is_safe

    def _changes_encryption(self) -> bool:
        new, old = (userfiles.path_of(each, self._home, flagfiles.ENCRYPTION) for each in (self._spec, self._stored))
        return new != old or f"{flagfiles.ENCRYPTION}={new}" in self.edited

    def _go_back(self, previous: dict[str, Any], restart: Step) -> None:
        self._progress.note("going back to the previous settings")
        saved = Spec.load(self._home)
        for spec in (saved, self._spec):
            _update(spec, previous)
        saved.save(self._home)
        if control.supervisor_alive(self._home):
            restart()


def record_versions(spec: Spec) -> set[str]:
    """Record the versions of the flags' files in ``spec``, and return the flags whose files have changed."""
    known = spec.config.file_versions
    groups = [*spec.layout.host_flags.values(), flags_of(**spec.store.flags)]
    arguments = [argument for group in groups for argument in group if flagfiles.is_copied(argument)]
    versions = dict(zip(arguments, map(os.path.basename, flagfiles.pack(arguments)["flags"]), strict=True))
    if versions or known:
        spec.config.file_versions = versions
    # A copy from another machine has its version for a name.
    return {flag for flag, version in versions.items() if version != known.get(flag, os.path.basename(flag))}


def _update(spec: Spec, values: dict[str, Any]) -> None:
    spec.config.assign(copy.deepcopy(values))


def _components(spec: Spec, home: Home) -> list[Process]:
    """Plan every component as a process of this machine, without the flags that name a node's own files."""
    for flags in spec.layout.node_flags.values():
        flags[:] = [flag for flag in flags if flag.partition("=")[0] not in flagfiles.PATH_FLAGS]
    return components(spec, home)


def _stop_readers(edited: set[str], home: Home, progress: Progress) -> None:
    """Stop the processes that run with one of the ``edited`` flags. The next reload starts them again."""
    running = full_plan(Spec.load(home), home).processes if edited and control.supervisor_alive(home) else []
    if names := [process.name for process in running if not edited.isdisjoint(process.flags)]:
        progress.done(f"restarting {', '.join(names)}, whose files have changed")
        control.ask_once(home, {"do": "remove", "names": names})

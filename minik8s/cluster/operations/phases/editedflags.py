"""Applies the flags that were edited in an orchestrator's files or a cluster file. No undo reverts those edits."""

from contextlib import ExitStack

from minik8s.cluster import ClusterError
from minik8s.cluster.operations.phases import rollout, verify
from minik8s.cluster.operations.phases.start import Extras, Start
from minik8s.cluster.operations.workflow.journal import Journal
from minik8s.cluster.operations.workflow.runner import Phase, Undo
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.interface import Lifecycle
from minik8s.cluster.providers.orchestration import Edits
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec


def for_up(provider: Lifecycle, start: Start, edits: Edits, journal: Journal) -> Extras:
    """Return what restarts the edited components of a running cluster. A stopped one starts with its edits."""
    if not (start.was_running and edits.are_applied_by_up):
        return Extras()
    stored = start.startup.stored
    assert stored, "the cluster runs"
    written = ExitStack()

    def check() -> None:
        with provider.write_flags():
            edits.validate()

    def write() -> None:
        written.push(provider.write_flags())
        written.callback(_save_flags_of, stored, provider.home)
        provider.spec.save(provider.home)

    save_flags = Phase("flags", "save the configured flags", write, undo=written.close)
    save = [save_flags] if provider.spec.config.gives_flags else []
    with provider.write_flags():
        if not edits.find():
            return Extras(before_launch=save if provider.spec != stored else [])

    waits = [rollout.containers(start.diagnosis, start.startup, edits.components)]

    def undo() -> None:
        edits.go_back()
        start.repeat(waits)

    go_back = undo if edits.can_go_back else Undo.IMPOSSIBLE
    change = Phase("settings", edits.description, edits.apply, check=check, undo=go_back)
    workloads = verify.workloads(journal, start.startup.progress, restarts_pods=False, warns=False)
    return Extras(before_launch=[*save, change], after_launch=waits, once_usable=[workloads])


def _save_flags_of(stored: Spec, home: Home) -> None:
    """Put the previous flags back into the saved spec, which may have gained nodes."""
    spec = Spec.load(home)
    spec.config.flags = stored.config.flags
    spec.config.replaced_flags = stored.config.replaced_flags
    spec.save(home)


def for_upgrade(provider: Lifecycle, edits: Edits, progress: Progress) -> Phase:
    """Return the phase that builds this version's image, and has it validate the flags that will change."""

    def run() -> None:
        provider.install(progress)
        edits.find()
        edits.validate()

    def recover(error: BaseException) -> str:
        if isinstance(error, ClusterError) and edits.can_go_back:
            edits.go_back()
        return ""

    description = "build the image, and validate the changed flags with it"
    return Phase("image", description, run, check=edits.require_tools, recover=recover, undo=Undo.NOT_JOURNALLED)

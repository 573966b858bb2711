"""Applies the flags that were edited in a cluster's Compose files or cluster file. No undo reverts the user's edits."""

import re
from contextlib import ExitStack
from typing import cast

import orjson

from minik8s.cluster import ClusterError
from minik8s.cluster.operations._phases import rollout, verify
from minik8s.cluster.operations._phases.start import Extras, Start
from minik8s.cluster.operations._workflow.journal import Journal
from minik8s.cluster.operations._workflow.runner import Phase
from minik8s.cluster.planning.compose import component_of, services_of
from minik8s.cluster.planning.flagfiles import ENCRYPTION
from minik8s.cluster.planning.overrides import MODULES
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.compose.provider import ComposeProvider
from minik8s.cluster.providers.interface import Provider
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec

#: The journal's fact with the commands that last worked, by service.
_PREVIOUS = "commands"
#: Where a command names its component. A kubelet has a wrapper.
_COMPONENT = re.compile(rf"({'|'.join(MODULES.values())})(?!\S)|minik8s\.cluster\.composed node .*? --(?!\S)")
_ENCRYPTION = re.compile(rf"{ENCRYPTION}[= ]\S+")
#: The running container has the service's address.
_WITHOUT_NETWORK = "network_mode: none, networks: !reset {}"


def for_up(start: Start, journal: Journal) -> Extras:
    provider = cast("ComposeProvider", start.provider)
    stored = start.startup.stored
    assert stored, "the cluster runs"
    edits = Edits(provider, journal, start.startup.progress)
    written = ExitStack()

    def check() -> None:
        with provider.write_flags():
            edits.validate()

    def write() -> None:
        written.push(provider.write_flags())
        written.callback(_save_flags_of, stored, provider.home)
        provider.spec.save(provider.home)

    save = [Phase("flags", "save the configured flags", write, undo=written.close)] if provider.spec.sets_flags else []
    with provider.write_flags():
        if not edits.find():
            return Extras(before_launch=save if provider.spec != stored else [])

    # A component without replicas has no number.
    names = {name for each in map(component_of, edits.previous) for name in (each, each.removesuffix("-0"))}
    waits = [rollout.containers(start, names)]

    def undo() -> None:
        edits.go_back()
        start.repeat(waits)

    description = f"restart {', '.join(edits.previous)} with the flags in the Compose files"
    change = Phase("settings", description, edits.apply, check=check, undo=undo if edits.can_go_back else None)
    workloads = verify.workloads(journal, start.startup.progress, restarts_pods=False)
    return Extras(before_launch=[*save, change], after_launch=waits, once_usable=[workloads])


def _save_flags_of(stored: Spec, home: Home) -> None:
    """Put the previous flags back into the saved spec, which may have gained nodes."""
    spec = Spec.load(home)
    spec.settings["flags"] = stored.settings.get("flags", {})
    spec.settings["replaced-flags"] = stored.settings.get("replaced-flags", [])
    spec.save(home)


def for_upgrade(provider: Provider, journal: Journal, progress: Progress) -> Phase:
    """Return the phase that builds this version's image, and has it validate the flags that will change."""
    compose = cast("ComposeProvider", provider)
    edits = Edits(provider, journal, progress)

    def check() -> None:
        compose.project.require_compose("run: docker compose up --build --wait")

    def run() -> None:
        compose.install(progress)
        edits.find()
        edits.validate()

    def recover(error: BaseException) -> str:
        if isinstance(error, ClusterError) and edits.can_go_back:
            edits.go_back()
        return ""

    description = "build the image, and validate the changed flags with it"
    return Phase("image", description, run, check=check, recover=recover, changes_cluster=False)


class Edits:
    """The components whose command in the files is not their container's. Commands have ``$`` escaped, as in a file."""

    def __init__(self, provider: Provider, journal: Journal, progress: Progress) -> None:
        self._project = cast("ComposeProvider", provider).project
        self._journal = journal
        self._progress = progress
        self._edited: dict[str, list[str]] = {}
        self.previous: dict[str, list[str]] = {}

    def find(self) -> bool:
        """Read the files, and return whether they have edits that are not yet known to work."""
        services = orjson.loads(self._project.compose("config", "--format=json", quiet=True))["services"]
        running = self._running()
        for name, command in running.items():
            last_good = self._journal.facts.get(_PREVIOUS, {}).get(name, command)
            wanted = services.get(name, {}).get("command", command)
            if wanted != last_good or wanted != command:
                self.previous[name] = last_good
                self._edited[name] = wanted
        self._journal.facts[_PREVIOUS] = self.previous if self.can_go_back else {}
        return bool(self.previous)

    @property
    def can_go_back(self) -> bool:
        """New encryption keys may be in use at once."""
        return _ENCRYPTION.findall(str(self.previous)) == _ENCRYPTION.findall(str(self._edited))

    def validate(self) -> None:
        """Have each component check its command in a container with the service's image, volumes and variables."""
        for name, command in self._edited.items():
            words = [_COMPONENT.sub(lambda found: f"{found[1] or MODULES['kubelet']}._validate", w) for w in command]
            if words == command:  # the user runs another program
                continue
            override = f"services: {{{name}: {{command: {orjson.dumps(words).decode()}, {_WITHOUT_NETWORK}}}}}"
            try:
                self._project.compose("run", "--rm", "--no-deps", "-T", name, override=override)
            except ClusterError as error:
                reason = str(error).strip().splitlines()[-1].rpartition(": error: ")[2]
                raise ClusterError(f"{name} could not start with these flags, so it keeps its own: {reason}") from None

    def apply(self) -> None:
        self._recreate(list(self._edited))
        self._progress.done(f"restarted {', '.join(self._edited)} with the flags in the Compose files")

    def go_back(self) -> None:
        running = self._running()
        if changed := {name: {"command": old} for name, old in self.previous.items() if running.get(name) != old}:
            self._progress.note(f"going back to the previous flags; correct the files in {self._project.directory}")
            self._recreate(list(changed), orjson.dumps({"services": changed}).decode())

    def _recreate(self, names: list[str], override: str = "") -> None:
        nodes = [name for name in names if component_of(name).startswith("kubelet-")]
        with_proxies = sorted(set(names).union(*map(services_of, nodes)))  # a proxy is in its kubelet's network
        self._project.compose("up", "--detach", "--no-deps", *with_proxies, override=override)

    def _running(self) -> dict[str, list[str]]:
        return {
            name: [word.replace("$", "$$") for word in command]
            for name, command in self._project.commands().items()
            if _COMPONENT.search(" ".join(command))
        }

"""Finds, validates and applies the flags that were edited in a project's files."""

import itertools
import re
import shlex
from typing import Any, override

import orjson

from minik8s.cluster import ClusterError
from minik8s.cluster.planning.compose import component_of, services_of
from minik8s.cluster.planning.flagfiles import ENCRYPTION
from minik8s.cluster.planning.overrides import MODULES
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.compose.project import Project
from minik8s.cluster.providers.orchestration import Edits

#: The journal's fact with the commands that last worked, by service.
_PREVIOUS = "commands"
#: Where a command names its component. A kubelet has a wrapper.
_COMPONENT = re.compile(rf"({'|'.join(MODULES.values())})(?!\S)|minik8s\.cluster\.composed node .*? --(?!\S)")
#: The running container has the service's address.
_WITHOUT_NETWORK = "network_mode: none, networks: !reset {}"


def _encryption_files(command: list[str]) -> list[str]:
    """Return the values of the encryption flag in a command, which may be a shell with its script."""
    words = command
    if "-c" in command:
        try:
            words = shlex.split(" ".join(command))
        except ValueError:  # an unclosed quote, which the validation reports
            words = " ".join(command).split()
    files = []
    for word, following in itertools.pairwise([*words, ""]):
        flag, equals, value = word.partition("=")
        if flag == ENCRYPTION:
            files.append(value if equals else following)
    return files


def _validating(word: str) -> str:
    """Return a word of a command, with the component's module ``validate`` in the place of the component."""
    return _COMPONENT.sub(lambda found: f"{found[1] or MODULES['kubelet']}.validate", word)


class CommandEdits(Edits):
    """The components whose command in the files is not their container's. Commands have ``$`` escaped, as in a file."""

    def __init__(self, project: Project, facts: dict[str, Any], progress: Progress, *, is_clone: bool) -> None:
        self.are_applied_by_up = not is_clone
        self._project = project
        self._facts = facts
        self._progress = progress
        self._edited: dict[str, list[str]] = {}
        self._previous: dict[str, list[str]] = {}

    @override
    def require_tools(self) -> None:
        self._project.require_compose("run: docker compose up --build --wait")

    @override
    def find(self) -> bool:
        services = orjson.loads(self._project.compose("config", "--format=json", quiet=True))["services"]
        running = self._running()
        for name, command in running.items():
            last_good = self._facts.get(_PREVIOUS, {}).get(name, command)
            wanted = services.get(name, {}).get("command", command)
            if wanted != last_good or wanted != command:
                self._previous[name] = last_good
                self._edited[name] = wanted
        self._facts[_PREVIOUS] = self._previous if self.can_go_back else {}
        return bool(self._previous)

    @property
    @override
    def components(self) -> set[str]:
        """A component without replicas has no number."""
        return {name for each in map(component_of, self._previous) for name in (each, each.removesuffix("-0"))}

    @property
    @override
    def description(self) -> str:
        return f"restart {', '.join(self._previous)} with the flags in the Compose files"

    @property
    @override
    def can_go_back(self) -> bool:
        """New encryption keys may be in use at once."""
        pairs = ((old, self._edited[name]) for name, old in self._previous.items())
        return all(_encryption_files(old) == _encryption_files(new) for old, new in pairs)

    @override
    def validate(self) -> None:
        """Have each component check its command in a container with the service's image, volumes and variables."""
        for name, command in self._edited.items():
            if not any(map(_COMPONENT.search, command)):  # the user runs another program
                continue
            try:
                self._run_once(name, *map(_validating, command))
            except ClusterError as error:
                reason = str(error).strip().splitlines()[-1].rpartition(": error: ")[2]
                raise ClusterError(f"{name} could not start with these flags, so it keeps its own: {reason}") from None

    def _run_once(self, service: str, *command: str) -> bytes:
        override = f"services: {{{service}: {{command: {orjson.dumps(command).decode()}, {_WITHOUT_NETWORK}}}}}"
        return self._project.compose("run", "--rm", "--no-deps", "-T", service, override=override)

    @override
    def apply(self) -> None:
        self._recreate(list(self._edited))
        self._progress.done(f"restarted {', '.join(self._edited)} with the flags in the Compose files")

    @override
    def go_back(self) -> None:
        running = self._running()
        if changed := {name: {"command": old} for name, old in self._previous.items() if running.get(name) != old}:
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

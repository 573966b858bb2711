"""The learner's folder, with the course's progress and its cluster.

activate         a script that points a shell at the course's cluster
NAME/            the learner's files for the exercise NAME; none is ever lost
exercises/       a teacher's exercises
.course/         the progress, and the MK8S_HOME of the cluster
"""

import contextlib
import difflib
import hashlib
import os
import shlex
import sys
from collections.abc import Callable, Generator, Iterator
from dataclasses import replace
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING

from pydantic import BaseModel

from minik8s.cluster import ClusterError
from minik8s.cluster.certs import kubeconfig
from minik8s.cluster.operations import faults
from minik8s.cluster.operations.health import stalecode
from minik8s.cluster.operations.lifecycle import up
from minik8s.cluster.operations.lifecycle.down import take_down
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers import placement
from minik8s.cluster.state import failure, selection
from minik8s.cluster.state.clone import CLONE_VARIABLE
from minik8s.cluster.state.home import Home, clusters, flock
from minik8s.cluster.state.spec import Spec
from minik8s.images import layout
from minik8s.kubeclient import ApiError, TransportError
from minik8s.kubeclient.config.environment import OTHER_CLUSTER_VARIABLES, naming
from minik8s.learn import CourseError, Verdict
from minik8s.learn.exercise import BUILT_IN, Exercise, find
from minik8s.util.host import installation, statefile, system, trees
from minik8s.util.linux.privileges import has_root

if TYPE_CHECKING:
    from minik8s.learn.lab import Lab

NO_POD_NETWORK = "pods get no network of their own here, which most exercises need; see: mk8s doctor"
_SNAPSHOT = "empty"
_UPGRADE_SECONDS = 120.0
_ACTIVATE_HEADER = "# Written by mk8s learn. It points mk8s and kubectl at the course's cluster, in this shell only.\n"


class Record(BaseModel):
    """What the course remembers. ``is_reusable`` means that restoring its snapshot makes the cluster as new."""

    current: str = ""
    solved: list[str] = []
    hints: dict[str, int] = {}
    is_reusable: bool = False
    #: Digests of what the snapshot does not restore: the cluster's settings and code, and its list of images.
    settings: str = ""
    images: str = ""
    #: By Build exercise, the digest of the file that last passed its cases, and of our version.
    passed: dict[str, str] = {}


class Course:
    """The course in ``folder``: by default ``$MK8S_COURSE``, or else ``~/mk8s-course``.

    ``provider`` is that of a new cluster; if it is empty, the choice is that of ``mk8s up``.
    """

    def __init__(self, folder: Path | None = None, *, provider: str = "") -> None:
        default = os.environ.get("MK8S_COURSE") or "~/mk8s-course"
        self.folder = Path(os.path.abspath(os.path.expanduser(folder or default)))
        self.progress = Progress()
        self._provider = provider
        self._state = self.folder / ".course"
        self._record_file = self._state / "progress.json"
        self.home = Home(selection.COURSE, self._state)

    # -- exercises and progress --

    @cached_property
    def exercises(self) -> list[Exercise]:
        return find(BUILT_IN, self.folder / "exercises")

    def exercise(self, name: str) -> Exercise:
        by_name = {exercise.name: exercise for exercise in self.exercises}
        if name not in by_name:
            hint = "".join(f"did you mean {match}? " for match in difflib.get_close_matches(name, by_name, 1))
            raise CourseError(f"there is no exercise {name!r}; {hint}mk8s learn lists them")
        return by_name[name]

    def next_exercise(self) -> Exercise | None:
        """Return the first unsolved exercise from the current one on, or else the first before it."""
        record = self.record()
        names = [exercise.name for exercise in self.exercises]
        start = names.index(record.current) if record.current in names else 0
        rotated = self.exercises[start:] + self.exercises[:start]
        return next((exercise for exercise in rotated if exercise.name not in record.solved), None)

    def record(self) -> Record:
        return statefile.load(self._record_file, Record.model_validate_json) or Record()

    @contextlib.contextmanager
    def recording(self) -> Iterator[Record]:
        """Yield the record, and save it after the block."""
        self._state.mkdir(mode=0o700, parents=True, exist_ok=True)
        with flock(self._state / "progress.lock", lambda: None):
            record = self.record()
            yield record
            statefile.save(self._record_file, record.model_dump_json(indent=2).encode())

    @contextlib.contextmanager
    def locked(self) -> Iterator[None]:
        """Keep other commands from starting, checking or stopping during the block."""
        self._state.mkdir(mode=0o700, parents=True, exist_ok=True)
        with flock(self._state / "course.lock", lambda: self.progress.note("waiting for another mk8s learn to finish")):
            yield

    def scratch(self) -> Course:
        """Return a second course with the same exercises, whose files and cluster are disposable."""
        scratch = Course(self._state / ".scratch", provider=self._chosen_provider())
        scratch.exercises = self.exercises
        scratch.progress = Progress(sys.stderr)
        return scratch

    def remove_scratch(self) -> None:
        scratch = Course(self._state / ".scratch")
        scratch.remove_cluster()
        trees.remove(scratch.folder, ignore_errors=True)

    # -- the learner's files --

    def workspace(self, exercise: Exercise) -> Path:
        return self.folder / exercise.name

    def hand_out(self, exercise: Exercise) -> None:
        """Copy those of an exercise's ``files/`` that the learner does not have."""
        originals = exercise.folder / "files"
        for original in sorted(originals.rglob("*")):
            copy = self.workspace(exercise) / original.relative_to(originals)
            if original.is_file() and original.suffix != ".pyc" and not os.path.lexists(copy):
                self.write(copy, original.read_bytes())

    def write(self, file: Path, content: bytes) -> None:
        """Write a file for the learner. Root, as in a container, gives it to the owner of the course's folder."""
        created = [folder for folder in file.parents if not folder.exists()]
        file.parent.mkdir(parents=True, exist_ok=True)
        statefile.write(file, content, mode=0o644)
        owner = self.folder.stat()
        if os.geteuid() == 0 and owner.st_uid != 0:
            for path in (*created, file):
                os.chown(path, owner.st_uid, owner.st_gid, follow_symlinks=False)

    @property
    def environment(self) -> dict[str, str]:
        """The variables that point ``mk8s`` and kubectl at the course's cluster."""
        return {"MK8S_COURSE": str(self.folder), **naming(self.home.kubeconfig, self._state)}

    @property
    def is_activated(self) -> bool:
        return all(os.environ.get(name) == value for name, value in self.environment.items())

    def write_activate(self) -> None:
        """Write the script ``activate``. It also puts this ``mk8s`` on the PATH, where that of a clone is not."""
        script = self.folder / "activate"
        if os.path.lexists(script) and not script.read_text(errors="replace").startswith(_ACTIVATE_HEADER):
            raise CourseError(f"{script} is not the course's: move it away, or set MK8S_COURSE to another folder")
        programs = self._state / "bin"
        self._state.mkdir(mode=0o700, parents=True, exist_ok=True)
        programs.mkdir(exist_ok=True)
        statefile.write(programs / "mk8s", f'#!/bin/sh\nexec {_program()} "$@"\n'.encode(), mode=0o755)
        names = [*self.environment, *OTHER_CLUSTER_VARIABLES, "PATH", "PS1"]
        lines = [
            'if [ -z "${MK8S_COURSE_PROMPT-}" ]; then',
            *(f'  _MK8S_OLD_{name}="${{{name}-}}"' for name in names),
            '  MK8S_COURSE_PROMPT=1 PS1="(course) ${PS1-}"',
            "  deactivate_course() {",  # a virtual environment has a function named deactivate
            *(f'    {name}="$_MK8S_OLD_{name}"; [ -n "${name}" ] || unset {name}' for name in names),
            *(f'    [ -z "${{{name}-}}" ] || export {name}' for name in OTHER_CLUSTER_VARIABLES),
            "    unset MK8S_COURSE_PROMPT; unset -f deactivate_course",
            "  }",
            "fi",
            f"unset {' '.join(OTHER_CLUSTER_VARIABLES)}",
            *(f"export {name}={shlex.quote(value)}" for name, value in self.environment.items()),
            f'export PATH={shlex.quote(str(programs))}:"$PATH"',
            'cd "$MK8S_COURSE"',
        ]
        statefile.write(script, (_ACTIVATE_HEADER + "\n".join(lines) + "\n").encode(), mode=0o644)

    # -- starting --

    def start(self, exercise: Exercise) -> None:
        """Make an exercise the current one: hand out its files and, unless it is one to build, set up its cluster."""
        needs = exercise.description.needs
        if "linux" in needs and not system.LINUX:
            raise CourseError(f"the exercise {exercise.name} needs Linux")
        if "root" in needs and not has_root():
            raise CourseError(
                f"the exercise {exercise.name} needs root, who has a course folder and progress of its own. "
                f"Open a shell with sudo -i, and run: {_program()} learn start {exercise.name}"
            )
        if not exercise.is_build:
            exercise.goals()  # an invalid check.py fails before the cluster is touched
        self.write_activate()
        self.hand_out(exercise)
        if not exercise.is_build:
            with self.recording() as record:
                record.current = ""  # a half-made exercise must not be checked
            with self.fresh_lab() as lab:
                self.progress.update(f"setting up {exercise.name}")
                lab.set_up(exercise)
        with self.recording() as record:
            record.current = exercise.name

    def is_set_up(self, exercise: Exercise) -> bool:
        """Return whether the cluster, running or not, holds the learner's work on this exercise."""
        return exercise.name == self.record().current and not exercise.is_build and self.home.exists()

    def resume(self) -> None:
        """Have the existing cluster run, on the installed code, with all that is in it."""
        from minik8s.cluster.operations.lifecycle.upgrade import upgrade  # noqa: PLC0415

        try:
            if not self.is_running:
                self.progress.note("resuming the course's cluster, with your work in it")
                self._start_without_advice()
            elif stalecode.warning(self.home):
                self.progress.note("minik8s has changed: upgrading the course's cluster, with your work in it")
                upgrade(self.home, Progress(quiet=True), _UPGRADE_SECONDS, verifies=False)  # it may be broken
        except ClusterError as error:
            raise CourseError(f"{error}\nTo give up what is in the cluster, and start over: mk8s learn reset") from None

    def judge(self, exercise: Exercise, on_wait: Callable[[str], None] = lambda seen: None) -> Generator[Verdict]:
        """Judge the running cluster by an exercise's goals."""
        with self.lab() as lab:
            lab.patience = exercise.description.patience
            lab.on_wait = on_wait
            yield from lab.judge(exercise)

    # -- the cluster --

    @property
    def is_running(self) -> bool:
        return self.home.exists() and faults.is_running(self.home)

    @property
    def runs_natively(self) -> bool:
        """Whether a cluster with pods can run directly on this machine, and so from any copy of the package."""
        return system.LINUX and not placement.needs_compose(up.UpOptions(self.home.name))

    @property
    def lacks_pod_network(self) -> bool:
        """Whether the cluster's pods share the machine's network, because it forbids the user's namespaces."""
        return self._is_native and not Spec.load(self.home).network.has_pod_network

    @property
    def _is_native(self) -> bool:
        return self.runs_natively and self._chosen_provider() != "compose"

    def lab(self) -> Lab:
        """Connect to the running cluster."""
        from minik8s.learn.lab import Lab  # noqa: PLC0415 - slow, and the list and the hints do not need it

        return Lab(self.home, self.environment)

    @contextlib.contextmanager
    def fresh_lab(self) -> Iterator[Lab]:
        """Yield the cluster, healthy and empty. If the user interrupts, it is removed."""
        try:
            if not self._reuse_cluster():
                self._create_cluster()
            with self.lab() as lab:
                yield lab
        except KeyboardInterrupt:
            self.progress.note("interrupted: removing the course's cluster")
            self.remove_cluster()
            raise

    def mark_modified(self) -> None:
        """Have the next exercise get a new cluster, because restoring its objects will not undo what follows."""
        with self.recording() as record:
            record.is_reusable = False

    def start_cluster(self, progress: Progress) -> None:
        """Run ``up``, which also ends pauses and partitions."""
        options = up.UpOptions(self.home.name, provider=self._provider or None)
        if not self.home.exists():
            options = replace(options, nodes=2, etcd=3)
        if not options.provider and not self.home.exists() and placement.needs_compose(options):
            options = replace(options, provider="compose")
        up.up(replace(options, parent=self._state), progress)

    def remove_cluster(self) -> bool:
        """Stop the cluster and delete its data. Return False if there was none."""
        if not self.home.path.exists():
            return False
        self.mark_modified()
        with failure.exclusively(self.home, self.progress.note):
            take_down(self.home, Progress(quiet=True), purge=True)
        return True

    def stop_other_clusters(self) -> list[Home]:
        """Stop the clusters that the user has made in the course's terminal, and return them. Their data stay."""
        others = [home for home in clusters(self._state) if home.name != self.home.name]
        for home in others:
            with failure.exclusively(home, self.progress.note):
                take_down(home, Progress(quiet=True), purge=False)
        return others

    def _reuse_cluster(self) -> bool:
        """Reset the running cluster. Return False if there is none, or if the learner has left it beyond that."""
        record = self.record()
        if not (record.is_reusable and self.is_running and record.settings == self._settings()):
            return False
        try:
            if self.home.own_kubeconfig != self.home.kubeconfig:  # undoes a change of namespace, context or user
                kubeconfig.reset(self.home)
            self.start_cluster(Progress(quiet=True))
            with self.lab() as lab:
                if lab.static_pods():
                    return False
                lab.mk8s("snapshot", "restore", _SNAPSHOT)
                if not record.images or record.images != self._images():
                    lab.build_web(1)
                    with self.recording() as record:
                        record.images = self._images()
        except (ClusterError, ApiError, TransportError) as error:
            self.progress.note(f"replacing the course's cluster, which cannot be reset: {error}")
            return False
        return True

    def _create_cluster(self) -> None:
        if CLONE_VARIABLE in os.environ:
            raise CourseError(
                "the course needs a cluster of its own, and this container is a part of yours. Give it a container:\n"
                "  mkdir -p ~/mk8s-course\n"
                '  docker run -d --privileged --name course -v "$HOME/mk8s-course:/root/mk8s-course" '
                "mk8s.local/minik8s\n"
                "  docker exec -it course bash"
            )
        self._provider = self._chosen_provider()
        self.remove_cluster()
        self.progress.note("starting the course's cluster")
        self._start_without_advice()
        with self.lab() as lab:
            lab.build_web(1)
            lab.mk8s("snapshot", "save", _SNAPSHOT)
        with self.recording() as record:
            record.is_reusable = True
            record.settings = self._settings()
            record.images = self._images()

    def _chosen_provider(self) -> str:
        """Return the provider that was asked for, now or when the present cluster was created."""
        return self._provider or ("compose" if (self.home.path / "compose").is_dir() else "")

    def _start_without_advice(self) -> None:
        """Start the cluster. What ``up`` advises is meant for the user's own, but Compose is slow and must report."""
        self.start_cluster(Progress(quiet=True) if self._is_native else self.progress)
        if self.lacks_pod_network:
            self.progress.note(NO_POD_NETWORK)

    def _settings(self) -> str:
        snapshot = self.home.path / "snapshots" / f"{_SNAPSHOT}.json"
        return f"{_digest(self.home.spec_file)} {_digest(snapshot)} {installation.last_change()}"

    def _images(self) -> str:
        """Return a digest of the list of images; "" if an engine keeps them."""
        return _digest(self.home.path / layout.CLUSTER_STORE / layout.INDEX)


def _digest(file: Path) -> str:
    return hashlib.sha256(file.read_bytes()).hexdigest() if file.is_file() else ""


def _program() -> str:
    """Return the shell command that runs this mk8s from any folder, and with any PATH."""
    launcher = os.environ.get("MK8S_COMMAND", "")
    return shlex.join([os.path.abspath(launcher)] if "/" in launcher else [sys.executable, "-P", "-m", "minik8s"])

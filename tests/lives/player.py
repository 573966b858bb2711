"""Plays one life inside its sandbox: ``python -m tests.lives.player LIFE FOLDER CHECKOUT``."""

import contextlib
import dataclasses
import json
import os
import re
import shlex
import shutil
import sys
import traceback
from pathlib import Path

from minik8s.cli.registry import find
from tests.lives import advice, application, checks, faults, features, machines, operations, surroundings
from tests.lives.guarantees import (
    ADVICE,
    DONE,
    KEPT,
    PURGED,
    UNTOUCHED,
    Broken,
    Late,
    NotYet,
    require,
    require_equal,
    soon,
)
from tests.lives.model import Cluster, State
from tests.lives.sandbox import Result
from tests.lives.scripts import Life, Step
from tests.production import recording_server

#: The commands that take ``--cluster-name`` instead of ``--name``.
_THROUGH_THE_API = ("apply", "create configmap", "delete", "drain", "uncordon", "get")
_THROUGH_THE_API += ("federation join", "federation unjoin")


class Abandoned(Exception):
    """After a fault in the last step, the user purges the cluster instead of repairing it."""


class Player:
    """Holds the machines and the model. Operations act on ``cluster``, and all other ``clusters`` are bystanders."""

    def __init__(self, life, result, folder, checkout):
        self.life = life
        self.features = life.features
        self.result = result
        self.checkout = checkout
        self.disk, self.first, self.second = machines.build(life.features, {folder, checkout})
        self.clusters = []
        self.cluster = None
        #: The cluster of the step ``create``, once it has its applications.
        self.created = None
        #: Each backup's file, with the state that it holds.
        self.backups = []
        #: The commands that delete what was set aside, each with its machine.
        self.set_aside = []
        self.marks = []
        self.step = Step("create")
        #: For both clusters. By default, a node stays tainted for minutes after its disk was full.
        self.common_settings = {}
        if any(step.fault == faults.FULL_DISK for step in life.steps):
            self.common_settings = {"flags": {"kubelet": {"eviction-pressure-transition-period": "1s"}}}
        self._users_files = {}
        self._commands_until_fault = -1
        self._may_abandon = False
        self._was_told_to_stop = False
        self._fingerprints = {}

    # -- what operations call --

    def has(self, *names):
        """Return whether the life has any of these features."""
        return not self.features.isdisjoint(names)

    def new_mark(self):
        self.marks.append(f"mark-{len(self.marks)}")
        return self.marks[-1]

    def write(self, name, content):
        """Write a file of the user's, which must stay as it is from now on."""
        self.keep(self.first.write(name, content if isinstance(content, str) else json.dumps(content)))
        return name

    def keep(self, file):
        self._users_files[file] = checks.describe(file)

    def switch_to(self, cluster):
        """Make another cluster the one that commands name, and the former one a bystander."""
        if self.cluster in self.clusters:
            self._fingerprints[self.cluster.name] = checks.fingerprint(self.cluster)
        self._fingerprints.pop(cluster.name, None)
        if cluster not in self.clusters:
            self.clusters.append(cluster)
        self.cluster = cluster

    @contextlib.contextmanager
    def using(self, checkout):
        """Run the block's commands with the ``mk8s`` of another checkout."""
        usual, self.checkout = self.checkout, checkout
        yield
        self.checkout = usual

    def shell(self, script, machine=None):
        done = self._run(machine, ["sh", "-ec", script], script)
        assert done.code == 0, done
        return done

    def attempt(self, arguments, machine=None, *, is_named=True):
        """Run ``mk8s`` for the cluster, and return how it exited."""
        words = self._words(arguments, is_named)
        return self._run(machine, [str(self.checkout / "mk8s"), *words], shlex.join(["mk8s", *words]))

    def mk8s(self, arguments, machine=None, *, is_named=True):
        """Run ``mk8s`` without a fault. It must succeed."""
        done = self.attempt(arguments, machine, is_named=is_named)
        if done.code:
            raise Late(DONE, f"without a fault, {done}")
        return done

    def refused(self, arguments, why):
        done = self.attempt(arguments)
        require(done.code, DONE, f"{why}, but {done}")
        return done

    def do(self, arguments, machine=None, *, is_done=lambda: False, is_named=True):
        """Run ``mk8s`` with the step's fault, if that is for this command, and see it through as a user would.

        After a failure, the user follows the advice, and then repeats the command unless ``is_done()``. Returns all
        output.
        """
        self._commands_until_fault -= 1
        if self._commands_until_fault != -1:
            return self.mk8s(arguments, machine, is_named=is_named).output
        done, has_struck = self._run_with_fault(self._words(arguments, is_named), machine)
        if not has_struck:
            if done.code:
                raise Late(DONE, f"without a fault, {done}")
            return done.output
        if done.code:
            self._check_that_the_name_reaches_no_other()
            if self._may_abandon:
                raise Abandoned
        faults.await_restarts(self.cluster)
        output, is_finished = self._follow_advice(done, machine)
        if done.code and not is_finished and not is_done():
            again = self.attempt(arguments, machine, is_named=is_named)
            if again.code:
                raise Late(ADVICE, f"{done}\nOnce the fault was over, {again}")
            output += again.output
        if self._was_told_to_stop and find(arguments.split())[0] != "down":
            self.mk8s("up", machine)
        self._was_told_to_stop = False
        return done.output + output

    def follow(self, remedy, machine=None):
        """Run a command from a message, as a shell reads it."""
        script = f"{remedy.variable}{shlex.quote(str(self.checkout / 'mk8s'))} {remedy.arguments}"
        return self._run(machine, ["sh", "-c", script], f"{remedy.variable}mk8s {remedy.arguments}")

    def status(self, machine=None):
        """Return the problems that ``status`` names."""
        done = self.attempt("status -o json", machine)
        return json.loads(done.output)["problems"] if done.output.startswith("{") else [done.output]

    def check(self, guarantee=KEPT):
        """Compare everything with the model."""
        if self.cluster.is_running:
            checks.contents(self.cluster, self.marks, guarantee)
            self._check_ways_in(self.cluster, guarantee)
        self._check_bystanders()

    # -- commands --

    def _words(self, arguments, is_named):
        words = shlex.split(arguments)
        command = find(words)[0]
        is_implied = self.cluster.name == "default" and (command == "up" or "supervisor" in self.cluster.processes())
        if not is_named or (is_implied and self.has("default-name") and self.step.fault != "supervisor"):
            return words
        end = words.index("--") if "--" in words else len(words)
        flag = "--cluster-name" if command in _THROUGH_THE_API else "--name"
        return [*words[:end], flag, self.cluster.name, *words[end:]]

    def _run(self, machine, command, shown, halt=None):
        machine = machine or self.first
        self.result.commands.append(shown if machine is self.first else f"{shown}  # on the second machine")
        index = len(self.result.commands) - 1
        done = machine.run(command, shown, halt)
        self.result.commands[index] += f"  # exit {done.code}" if done.code else ""
        require("Traceback (most recent call last)" not in done.output, ADVICE, f"a traceback is no advice: {done}")
        for line in done.output.splitlines():
            if "to delete it:" in line and "--purge" in line:
                self.set_aside += [(machine, each) for each in advice.commands(line)]
        return done

    def _run_with_fault(self, words, machine):
        fault = self.step.fault
        victim = dataclasses.replace(self.cluster, machine=machine or self.first)
        command = [str(self.checkout / "mk8s"), *words]
        with faults.Injection(fault, victim, self.disk, lambda: self.attempt("status -o json")) as injection:
            if point := faults.point(fault, find(words)[0], self.step.number):
                program = [str(self.checkout / ".venv/bin/python"), "-P", str(Path(__file__).with_name("faulty.py"))]
                command = [
                    "env",
                    f"MK8S_COMMAND={command[0]}",
                    *program,
                    str(injection.descriptor),
                    *map(str, point),
                    *words,
                ]
            else:
                injection.strike()
            done = self._run(machine, command, shlex.join(["mk8s", *words]), injection if point else None)
        if injection.has_struck:
            self.result.faults.append(f"{self.step.operation}: {fault} {injection.place}")
            self.result.commands.append(f"#   with the fault {fault} {injection.place}")
            print(self.result.commands[-1], flush=True)
        return done, injection.has_struck

    def _follow_advice(self, done, machine):
        """Run what the error advises, and then what ``status`` does. Return the output, and whether that finished it."""
        output = ""
        is_finished = False
        message = done.output[max(done.output.find("error:"), 0) :] if done.code else ""
        for source in (lambda: message, lambda: self._problems_of_what_runs(machine)):
            if remedy := advice.remedy(text := source()):
                failed = done.command.removeprefix("mk8s ")
                is_the_same = remedy.is_repetition and find(remedy.arguments.split())[0] == find(failed.split())[0]
                if is_the_same and re.search("with the same flags|with its token|--config FILE", text):
                    remedy = remedy._replace(arguments=failed)
                followed = self.follow(remedy, machine)
                if followed.code:
                    raise Late(ADVICE, f"{done}\nThe advice was: {text.strip()}\nBut {followed}")
                output += followed.output
                is_finished |= is_the_same
                self._was_told_to_stop |= remedy.arguments.startswith("down")
        return output, is_finished

    def _problems_of_what_runs(self, machine):
        """That a cluster is stopped, or is gone, needs no repair."""
        cluster = dataclasses.replace(self.cluster, machine=machine or self.first)
        is_stopped = not cluster.processes() and not cluster.home.journals()
        return "" if is_stopped or not cluster.home.exists() else "\n".join(self.status(machine))

    # -- checks --

    def _check_that_the_name_reaches_no_other(self):
        self.attempt(f"create configmap stray-{len(self.result.commands)} --request-timeout=2s")
        self._check_bystanders()

    def _check_ways_in(self, cluster, guarantee):
        """Check the ports and the context of the cluster that the life created. A copy gets others."""
        if cluster is not self.created:
            return
        if self.has("ports"):
            checks.answers_at(cluster, "127.0.0.1", 8080, guarantee)
        if self.has("published"):
            checks.answers_at(cluster, self.first.address, 30080, guarantee)
        if self.has("merged", "kind"):
            context = f"{'kind' if self.has('kind') else 'mk8s'}-{cluster.name}"
            checks.context_works(self._kubeconfig, context, cluster, guarantee)

    def _check_bystanders(self):
        for cluster in self.clusters:
            if cluster is self.cluster:
                continue
            if cluster.is_running:
                checks.contents(cluster, self.marks, UNTOUCHED)
                self._check_ways_in(cluster, UNTOUCHED)
            before = self._fingerprints[cluster.name]
            self._fingerprints[cluster.name] = now = checks.fingerprint(cluster)
            if self.step.fault == faults.FULL_DISK:  # its store may stop too
                before, now = ({key: each[key] for key in each if "process" not in key} for each in (before, now))
            require_equal(now, before, UNTOUCHED, f"the cluster {cluster.name} has changed")
        found = {file: checks.describe(file) for file in self._users_files}
        require_equal(found, self._users_files, UNTOUCHED, "the user's files have changed")
        entries = checks.kubeconfig_entries(self._kubeconfig)
        own = {key: entries.get(key) for key in self._entries} if self.has("merged", "kind") else entries
        require_equal(own, self._entries, UNTOUCHED, "the user's kubeconfig has changed")
        require(not self._production.requests, UNTOUCHED, f"production got {self._production.requests}")

    def _check_health(self):
        def is_healthy():
            if problems := self.status():
                raise NotYet(problems)
            return True

        if self.cluster.is_running:
            soon(is_healthy, ADVICE, "status finds no problem")

    # -- the life --

    def play(self):
        with recording_server() as self._production:
            self._prepare()
            states = {machine: checks.system_state(machine) for machine in (self.first, self.second)}
            processes = checks.processes()
            self._start_neighbour()
            steps = self.life.steps
            if not steps or steps[0].operation != "create":
                steps = (Step("create"), *steps)
            with contextlib.suppress(Abandoned):
                for index, step in enumerate(steps, 1):
                    self._may_abandon = index == len(steps) and step.number % 5 == 4
                    self._take(step)
                self._begin(Step("last-start"))
                operations.start(self)
                self.check()
                operations.check_what_is_listed(self)
            self._begin(Step("last-purge"))
            self._purge_all()
            checks.no_process_is_left(processes)
            require_equal(checks.kubeconfig_entries(self._kubeconfig), self._entries, PURGED, "the kubeconfig differs")
            for machine, state in states.items():
                checks.nothing_is_left(machine, state, [self._kubeconfig, *self._users_files])

    def _prepare(self):
        (machines.FOLDER / "elsewhere").mkdir()
        self.first.give(machines.FOLDER / "elsewhere")
        self._kubeconfig = self.first.write(".kube/config", json.dumps(self._production.kubeconfig()))
        self._entries = checks.kubeconfig_entries(self._kubeconfig)
        self.write("private/key", checks.PRIVATE)
        self.write(".docker/config.json", {"auths": {}})
        self.first.write("site/ledger/none", "")
        for name, content in features.FILES.items():
            self.write(name, content)
        if self.has("docker"):
            surroundings.start_docker(self.first)
        if self.has("external"):
            surroundings.start_etcd(self.first)

    def _start_neighbour(self):
        """Start the second cluster. It comes first, so it has the default name and ports that a slip would reach."""
        nodes = ["node-1"] if self.has("neighbour") else []
        self.switch_to(Cluster("other" if self.has("default-name") else "default", self.first, State(nodes, {})))
        config = f" --config {self.write('other.yaml', self.common_settings)}" if self.common_settings else ""
        self.mk8s(f"up --nodes {len(nodes)}{config}")
        self.cluster.is_running = True
        if nodes:
            application.deploy(self.cluster, "app", nodes[0], ["data"], [])
        application.write_everywhere(self.cluster, self.new_mark())

    def _begin(self, step):
        print(f"\n== {step} (CPU so far: {sum(os.times()[:4]):.1f} s)", flush=True)
        self.step = step
        self.result.failed_in = step.operation
        self.result.commands.append(f"# {step}")
        self._commands_until_fault = -1

    def _take(self, step):
        operation = operations.OPERATIONS[step.operation]
        self._begin(step)
        if operation.needs_it_running:
            operations.start(self)
        if self.cluster.is_running:
            application.write_everywhere(self.cluster, self.new_mark())
        if step.fault:
            self._commands_until_fault = step.number // 2 % operation.commands_with_faults
        is_counting = operation.is_beside_a_client and self.cluster.is_running
        with application.counting(self.cluster) if is_counting else contextlib.nullcontext():
            operation.run(self)
        self._commands_until_fault = -1
        self.check(DONE if operation.restores else KEPT)
        if step.fault:
            self._check_health()
        self.result.passed.append(step.operation)

    def _purge_all(self):
        if (self.second.clusters).exists():
            for folder in self.second.clusters.glob("[!.]*/"):
                self.mk8s(f"down --purge --name {folder.name}", self.second, is_named=False)
        while self.clusters:
            self.clusters.remove(self.cluster)
            self.mk8s(operations.purge_command(self), is_named=False)
            self._check_bystanders()
            if self.clusters:
                self.switch_to(self.clusters[-1])
        if any(step.fault == faults.KILL for step in self.life.steps):  # the command could not say what it set aside
            for machine in (self.first, self.second):
                for folder in machine.clusters.glob(".replaced/*/*/"):
                    variable = f"MK8S_HOME={shlex.quote(str(folder.parent))} "
                    self.set_aside.append(
                        (machine, advice.Advice(variable, f"down --name {folder.name} --purge", False))
                    )
        for machine, command in dict.fromkeys(self.set_aside):
            done = self.follow(command, machine)
            require(done.code == 0, ADVICE, f"what was set aside cannot be deleted: {done}")
        for machine in (self.first, self.second):
            if (machine.home / ".local/share/mk8s").exists():  # the cache of layers outlasts a cluster
                self.mk8s("image prune", machine, is_named=False)

    def save_logs(self, folder):
        shutil.rmtree(folder / "logs", ignore_errors=True)
        for machine in (self.first, self.second):
            for logs in machine.clusters.glob("*/logs"):
                with contextlib.suppress(OSError):
                    shutil.copytree(logs, folder / "logs" / f"{machine.name}-{logs.parent.name}")
        (folder / "processes.txt").write_text("".join(f"{pid} {line}\n" for pid, line in checks.processes().items()))


def main(text, folder, checkout):
    result = Result(text)
    player = None
    try:
        player = Player(Life.parse(text), result, Path(folder), Path(checkout))
        player.play()
        result.outcome = "passed"
        result.message = result.failed_in = ""
    except Broken as error:
        result.outcome = "failed"
        result.check = error.guarantee
        result.message = str(error)
        result.is_certain = not isinstance(error, Late)
    except NotYet as error:  # a reading that had to succeed at once
        result.outcome = "failed"
        result.check = DONE
        result.message = f"right after the command: {error}"
    except Exception:
        result.message = traceback.format_exc()
    print(f"\n{result.outcome} {result.check}\n{result.message}", flush=True)
    if player and result.outcome != "passed":
        player.save_logs(Path(folder))
    Path(folder, "result.json").write_text(json.dumps(dataclasses.asdict(result)))
    os._exit(0)  # the sandbox removes everything


if __name__ == "__main__":
    main(*sys.argv[1:])

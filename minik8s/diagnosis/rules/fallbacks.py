"""The least specific explanations of a failing program. They come last, so any other refinement wins."""

import posixpath
import re
from itertools import filterfalse

from minik8s.api.endedby import EndedBy
from minik8s.apimachinery import meta
from minik8s.diagnosis import wording
from minik8s.diagnosis.facts import calls, logs, names, podspec, workloads
from minik8s.diagnosis.facts.configuration import Variable
from minik8s.diagnosis.facts.containers import Container, State
from minik8s.diagnosis.rules.evidence import INFERRED, POSSIBLE, RECORDED, Seen, inferred_if, seen
from minik8s.diagnosis.rules.programs import SHELLS
from minik8s.diagnosis.rules.table import advises, refinement, says, shows

#: An error that objects to a value, and does not just mention it.
_OBJECTION = re.compile(r"(?i)invalid|unknown|unsupported|unrecogni|illegal|\bbad\b|pars(e|ing)|must|\bno(t| such)\b")


def _is_unanswered(line: str) -> bool:
    return logs.is_network_error(line) or bool(logs.is_timeout(line))


def _names_file(line: str, name: str) -> bool:
    return len(name) >= logs.TELLING_LENGTH and bool(re.search(rf"(?<![\w.-]){re.escape(name)}(?![\w-])", line))


def _holds_service_address(container: Container, variable: Variable) -> bool:
    hosts = [address.host for address in container.addresses if address.variable == variable.name]
    return any(calls.resolve(container.facts, host, container.namespace) for host in hosts)


@refinement(INFERRED, proximate=True)
@says("the error names the value {value:quoted} of {variable}", "the error names {variable}")
@says("the error names {path}, which comes from {source}", "the error is about its configuration, from {source}")
@advises("{value:if}Correct it there, or use a version of the image that accepts it: {source:edit}")
@advises("{value:if}Correct it in the container's env, or use a version of the image that accepts it.")
@advises("Correct it there, as the error says: {source:edit}", "Correct it in the container's env, as the error says.")
def blamed_setting(it: Container) -> Seen:
    """An error names one of the container's variables, its value, or a file from a ConfigMap."""
    for line in filterfalse(_is_unanswered, reversed(it.errors)):
        for variable in it.config.variables.values():
            # An error quotes the address of a failed call whatever went wrong at the other end.
            if _holds_service_address(it, variable) and not logs.is_malformed_address(line):
                continue
            is_shown = not variable.is_secret and not podspec.CREDENTIAL.search(variable.name)
            is_telling = is_shown and len(variable.value) >= logs.TELLING_LENGTH
            words = [variable.name, *([variable.value] if is_telling else ())]
            if named := [word for word in words if re.search(rf"(?<![\w/.-]){re.escape(word)}(?![\w/-])", line)]:
                value = is_shown and variable.value in named and variable.value
                basis = inferred_if(variable.name in named or _OBJECTION.search(line))
                yield seen(basis=basis, field="env", variable=variable, value=value, source=variable.source, log=[line])
        for mount in (mount for mount in it.mounts if it.config.config_map(mount).name):
            settings = [name for name in it.config.files(mount) if not name.endswith((".sh", ".py"))]
            path = next((name for name in settings if _names_file(line, name)), "")
            if path or re.search("(?i)config|setting|pars(e|ing)|yaml|json", line):
                yield seen(basis=inferred_if(path), path=path, source=it.config.config_map(mount), log=[line])


@refinement(INFERRED, proximate=True)
@says("it cannot reach {address}, which is no Service of the cluster; the address is in {address.source}")
@advises("Check that address, and that whatever has it runs and can be reached from the nodes.")
def outside_unreachable(it: Container) -> Seen:
    """A network error names a configured address outside the cluster."""
    for line in filter(_is_unanswered, reversed(it.errors)):
        for address in (each for each in it.addresses if each.host in line and not names.is_local(each.host)):
            if not calls.resolve(it.facts, address.host, it.namespace):
                yield seen(address=address, log=[line])


@refinement(RECORDED, proximate=True)
@says("{is_shell:if}a shell without input ends at once")
@says("{is_background:if}the command puts its program in the background and ends, which ends the container")
@says("exit code 0 means that the command finished, but restartPolicy Always expects it to keep running")
@advises("Run a command that stays in the foreground, or use a Job for work that ends.")
def command_ends(it: Container) -> Seen:
    """The command finishes, where it is expected to keep running."""
    is_own_exit = it.ended_by in (None, EndedBy.PROGRAM) and not it.probe
    if it.state is State.CRASHING and it.ended.get("exitCode") == 0 and is_own_exit:
        is_shell = len(it.command) == 1 and posixpath.basename(it.command[0]) in SHELLS
        is_background = "".join(it.command).rstrip().endswith("&")
        basis = POSSIBLE if it.errors and not is_background else RECORDED
        yield seen(basis=basis, field="command", is_shell=is_shell, is_background=is_background)


@refinement(POSSIBLE, proximate=True)
@says("this began with a rollout: the pods of revision {revision} are ready, and the template has changed since")
@shows("{changes:each}")
@advises(
    "Correct that change, or go back: mk8s rollout undo deployment/{deployment}{obj:flag} --to-revision={revision}"
)
def rollout_broke_it(it: Container) -> Seen:
    """The container fails in a new revision, while the pods of an older one are ready."""
    owner = it.facts.controller(it.obj, "ReplicaSet") if it.state is not State.FINE else None
    if owner and (older := workloads.serving_predecessor(it.facts, owner)):
        changes = podspec.changes(older["spec"]["template"]["spec"], owner["spec"]["template"]["spec"])
        deployment = (meta.controller_of(owner) or {})["name"]
        if changes and (it.has_exited or (it.probe and it.probe.failure)):
            failing = (f"{it.probe.kind}Probe",) if it.probe else ("command", "args")
            is_changed = any(name in change.field for change in changes for name in failing)
            basis = RECORDED if is_changed else inferred_if(it.line_naming(*(change.after for change in changes)))
            revision = workloads.revision(older)
            yield seen(basis=basis, revision=revision, changes=changes[: wording.SHOWN], deployment=deployment)

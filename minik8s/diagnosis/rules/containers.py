"""Rules about what the kubelet reports of a container: its state, its resources and its probes."""

import re
import signal

from minik8s.api.endedby import EndedBy
from minik8s.apimachinery import meta, quantity
from minik8s.diagnosis import wording
from minik8s.diagnosis.facts import access, logs, network, podspec
from minik8s.diagnosis.facts.containers import Container, State
from minik8s.diagnosis.facts.pods import Pod, Stage
from minik8s.diagnosis.model import Ref
from minik8s.diagnosis.reader import last_event
from minik8s.diagnosis.rules import images
from minik8s.diagnosis.rules.evidence import (
    HINT,
    INFERRED,
    POSSIBLE,
    RECORDED,
    SUSPECT,
    Seen,
    firm_if,
    inferred_if,
    seen,
)
from minik8s.diagnosis.rules.table import (
    KUBELET_LOG,
    UNKNOWN,
    advises,
    cause,
    kubelet_log,
    note,
    refinement,
    says,
    shows,
    shows_near_miss,
    symptom,
)

#: A pattern in the kubelet's reason and message -> advice.
_BLOCKED = {
    "^DeviceUnavailable": "Check the device, and its plugin's pod on this node. The kubelet retries by itself.",
    "are damaged|^CreateContainerError this node cannot": "Act on the message.",
    "InvalidImageName": "Correct the image's name: [REGISTRY/]REPOSITORY[:TAG], with the repository in lower case.",
    "ConfigError": "Compare the message with the container's env and securityContext.",
    r"(?is)(ContainerError|StartError).*(\bexec\b|executable|chdir|working directory|no command|not a directory)": (
        "Check the container's command, workingDir and volume mounts against what the image contains."
    ),
    "PostStartHookError": "Check the container's postStart hook.",
}
_LOAD = "load it on a control plane: mk8s image load {it.spec[image]:shell}"
_EXIT_CODES = {126: "the command is not executable", 127: "the command was not found"}
_EXIT_CODES |= {128 + each: f"it was ended by {each.name}" for each in signal.Signals}
_MEMORY_LIMIT = "resources.limits.memory"
#: No runtime can start a container in less memory.
_LEAST_MEMORY = 1 << 20
#: A container is held back if it runs into its CPU limit in this share of at least this many periods.
_THROTTLED_SHARE = 0.5
_THROTTLED_PERIODS = 50
_TIMED_OUT = re.compile("timed out|timeout|deadline exceeded", re.IGNORECASE)
_advises_slow_server = advises("{server:if}See why {server.ref}, which it calls, does not answer: {server:log}")


@cause("{reason}", proximate=True)
@says("{message}")
@shows("container {it.name}, image {it.spec[image]}", "{pull}")
@advises(
    "{remedy}",
    "{is_present:if}The node has the image, but imagePullPolicy is Always, the default for the tag latest. "
    "Set imagePullPolicy: IfNotPresent, or give the image another tag.",
    "{own}{is_docker:if} If the image is your own, check that the nodes' Docker engine has it under exactly this name.",
    "{is_never:if}The node lacks the image. Change imagePullPolicy from Never, or " + _LOAD,
    "{own}{is_always:if} If the image is your own, set imagePullPolicy: IfNotPresent, and " + _LOAD,
    "{own} If the image is your own, " + _LOAD,
    "{cause}",
    UNKNOWN + KUBELET_LOG,
)
def cannot_start(it: Container) -> Seen:
    """The kubelet cannot pull, configure or start the container."""
    is_start_error = it.state is State.CRASHING and it.ended.get("reason") == "StartError"
    if it.state is State.BLOCKED or is_start_error:
        state = it.ended if is_start_error else it.waiting
        reason = state["reason"]
        message = state.get("message", "")
        pull = _last_pull_error(it)
        remedy = wording.matching(_BLOCKED, f"{reason} {message} {pull}")
        values = images.pull_values(it, reason, f"{message} {pull}".replace(f'"{it.spec.get("image")}"', ""))
        yield seen(reason=reason, message=message, pull=pull, remedy=remedy, kubelet_log=kubelet_log(it), **values)


def _last_pull_error(it: Container) -> str:
    """Return the event with the error that a back-off's own message lacks, or an empty string."""
    is_bare = it.waiting.get("reason") == "ImagePullBackOff" and "ErrImagePull" not in it.waiting.get("message", "")
    return it.event_message("^Failed to pull") if is_bare else ""


@symptom("{reason}")
@says(
    "container {it.name} exited with {code} ({how}) {it.ended[message]}",
    "container {it.name} exited with {code} ({how})",
)
@shows("{is_killed:if}the kubelet killed it because its {it.probe.kind} probe failed", "{failure}")
@shows("{is_by_node:if}it ended with its node or its sandbox, not by itself", "{sandbox[message]}")
@shows("{is_timed:if}the kubelet probably killed it: it ran for as long as a failing {it.probe.kind} probe allows")
@shows("{is_graceful:if}exit code 0 only means that it shut down cleanly when told to", "{it.probe}")
@shows("exit code {code} usually means that {meaning}", "restarts: {restarts}")
@_advises_slow_server
@advises("{it.is_running:if}Read what it logged before it ended: {it:previous_log}")
@advises("Read what it logged before it ended: {it:log}")
def exits(it: Container) -> Seen:
    """The container has failed or keeps exiting. One that runs again after a single restart is only noted."""
    if it.has_exited and it.ended.get("reason") != "StartError":
        is_final = it.obj["status"].get("phase") == "Failed" or it.stays_ended()
        reason = "Failed" if is_final else "CrashLoopBackOff"
        code = it.ended.get("exitCode", 0)
        failure = it.probe and it.probe.failure
        is_killed = bool(it.probe and (failure or it.ended_by))
        is_by_node = it.ended_by is EndedBy.NODE
        yield seen(
            firm_if(it.state is State.CRASHING or it.restarts > 1, SUSPECT if it.is_oom_killed else HINT),
            reason=reason if it.state is State.CRASHING else "Restarted",
            code=code,
            how=it.ended.get("reason", "Error"),
            failure=failure,
            is_killed=is_killed,
            is_by_node=is_by_node,
            sandbox=last_event(it.events, "SandboxBackOff") if is_by_node else None,
            is_timed=bool(it.probe and not is_killed),
            is_graceful=bool(it.probe and not code),
            meaning=None if it.probe or it.is_oom_killed or is_by_node else _EXIT_CODES.get(code),
            restarts=it.restarts or None,
            until=it.ended.get("finishedAt") or "" if reason == "Failed" else "",
            server=it.slow_server,
            log=logs.excerpt(it.records),
        )


@symptom("{reason}")
@says("{it.probe.failure}", "the {it.probe.kind} probe of container {it.name} has not succeeded yet")
@shows("container {it.name}, {it.probe}", "the pod listens on {listening}")
@_advises_slow_server
@advises("See why the program does not pass the probe: {it:log}")
def not_ready(it: Container) -> Seen:
    """A readiness or startup probe keeps the container from being ready."""
    if it.state is State.UNREADY and it.probe:
        reason = "Unhealthy" if it.probe.failure else "NotReady"
        listening = it.sockets and it.sockets.describe()
        yield seen(reason=reason, listening=listening, server=it.slow_server, log=logs.excerpt(it.records))


@symptom("PodInitializing")
@says("init container {it.name} has not finished")
@advises(
    "If it is meant to keep running, make it a sidecar with restartPolicy: Always. Else see what it waits for: {it:log}"
)
def initializing(it: Container) -> Seen:
    """An init container has not finished."""
    if it.state is State.INITIALIZING:
        yield seen(log=logs.excerpt(it.records))


@symptom("{reason}")
@says("container {it.name} answers {request[0].path} with {request[0].status}, last at {last}")
@says("{is_repeated:if}container {it.name} runs, but keeps logging errors")
@says("container {it.name} runs, but its log ends in an error: {line}")
@shows("before that, at {changes:each}")
@_advises_slow_server
@advises("Read its whole log: {it:log}")
def logs_errors(it: Container) -> Seen:
    """A running container keeps failing requests or logging errors. A single or old failure is only noted."""
    requests = logs.failing_requests(it.records)
    if it.state is State.FINE and (failures := requests or it.logged_errors):
        is_repeated = logs.is_repeated(it.recent(it.logged_errors), it.recent(it.records))
        is_failing = is_repeated or len(it.recent(requests)) >= logs.MANY
        simultaneous = [record for record in it.records if abs(record.time - failures[-1].time) < 1]
        errors = it.logged_errors or [record for record in simultaneous if record.level in ("warning", "error")]
        lines = [record.text for record in (*requests[-1:], *errors[-2:])]
        yield seen(
            firm_if(is_failing, HINT),
            reason="RequestsFail" if requests else "LogError",
            since=meta.format_time(failures[0].time),
            last=meta.format_time(failures[-1].time),
            changes=is_failing and it.config.changes_before(failures[0].time),
            request=requests[-1:],
            is_repeated=is_repeated,
            line=lines[-1],
            server=it.slow_server,
            log=[*dict.fromkeys(lines)],
        )


@refinement(INFERRED)
@says("it gave up at {it.ended[finishedAt]}, and {server}, which it calls, has been ready only since {ready}")
def ran_too_early(it: Container) -> Seen:
    """A pod failed for good to reach a server that became ready afterwards."""
    has_given_up = it.obj["status"].get("phase") == "Failed" and any(map(logs.is_network_error, it.errors))
    for server in it.servers if has_given_up else ():
        ready = (meta.get_condition(server.obj, "Ready") or {}).get("lastTransitionTime") or ""
        if meta.condition_is_true(server.obj, "Ready") and ready > (it.ended.get("finishedAt") or ready):
            yield seen(basis=inferred_if(it.is_failing_at(server)), server=server.ref, ready=ready)


@note(
    "{it.was_lost:if}container {it.name} was started again after its node had lost it; restarts: {it.restarts}",
    "{is_by_node:if}container {it.name} restarted with its node or its sandbox; restarts: {it.restarts}",
    "container {it.name} last exited with {it.ended[exitCode]} at {it.ended[finishedAt]}; restarts: {it.restarts}",
    "container {it.name} has restarted; restarts: {it.restarts}",
)
def restarted_before(it: Container) -> Seen:
    """The container has restarted, and has recovered."""
    if it.restarts and it.ended and not it.has_exited:
        yield seen(HINT, is_by_node=it.ended_by is EndedBy.NODE)


# -- resources --------------------------------------------------------------------------------------------------------


@refinement(RECORDED)
@says("{is_milli:if}its memory limit is {limit}, in which nothing can start: m means milli, not mega")
@says("its memory limit is {limit}, in which nothing can start: a bare number means bytes")
@advises("Write the limit in mebibytes, such as {number}Mi.")
def memory_unit(it: Container | Pod) -> Seen:
    """The memory limit is in the wrong unit. It also limits the volumes in memory, which then cannot be set up."""
    is_stuck = it.stage is Stage.SETUP if isinstance(it, Pod) else it.state is not State.FINE
    for container in it.containers if isinstance(it, Pod) else [it]:
        limit = container.config.limit("memory")
        if limit and is_stuck and 0 < quantity.value(limit) < _LEAST_MEMORY:
            field = _MEMORY_LIMIT if container is it else container.field_path(_MEMORY_LIMIT)
            yield seen(field=field, limit=limit, is_milli="m" in limit, number=limit.rstrip("mkKi"))


@refinement(POSSIBLE, "ChangedByAdmission")
@says("{mutators:if}admission changed the pod, so that it differs from its template: {changes}")
@says("the pod differs from its template: {changes}")
@shows("what may change this namespace's pods: {mutators}")
def changed_by_admission(it: Container) -> Seen:
    """A failing container differs from its template: in its memory limit if it was killed for memory."""
    if it.state is State.FINE and not it.lines:
        return
    changes = [change for change in it.config.drift if not change.field.startswith("resources") or change.before]
    lowered = [change for change in changes if change.field == _MEMORY_LIMIT and it.is_oom_killed]
    named = [each for each in changes if it.line_naming(each.after or each.before)]
    blamed = [each for each in changes if each.field == "image" or each in named]
    if lowered or blamed:
        basis = RECORDED if lowered or it.state is State.BLOCKED else inferred_if(named)
        yield seen(basis=basis, changes=lowered or blamed, mutators=access.mutators(it.facts, it.namespace))


@refinement(RECORDED, "OOMKilled")
@says("{is_default:if}it was killed: it went over its memory limit of {limit}, the default of the LimitRange")
@says("it was killed: it went over its memory limit of {limit}")
@says("it was killed: its pod or node ran out of memory")
@advises("{limit:if}Raise resources.limits.memory, or make the program use less.")
@advises("Check resources.limits.memory of the whole pod, if it has one, and the node's free memory.")
def out_of_memory(it: Container) -> Seen:
    """The container was killed for lack of memory: by the kernel or, on a node without cgroups, by the kubelet."""
    if it.has_exited and it.is_oom_killed:
        defaults = meta.annotations(it.obj).get("kubernetes.io/limit-ranger", "")
        yield seen(
            firm_if(it.state is State.CRASHING or it.restarts > 1),
            basis=RECORDED,
            field=_MEMORY_LIMIT,
            limit=it.config.limit("memory"),
            is_default=f"memory limit for container {it.name}" in defaults,
        )


@refinement(INFERRED, "OOMKilled")
@says("a process in container {it.name} ran out of memory; the limit is {limit}")
@shows("{kills:if}the kubelet counts a kill for memory in this run")
def process_out_of_memory(it: Container) -> Seen:
    """The log or the kubelet's counters show that one of the container's processes ran out of memory."""
    if (it.state is not State.FINE or it.lines) and (limit := it.config.limit("memory")):
        line = it.line(r"\bKilled$|OutOfMemory|out of memory|MemoryError|cannot allocate mem")
        if (kills := bool(it.counters.get("oom_events_total"))) or line:
            yield seen(basis=RECORDED if kills else INFERRED, field=_MEMORY_LIMIT, limit=limit, kills=kills, log=[line])


@refinement(RECORDED, "CPUThrottled")
@says("container {it.name} runs into its CPU limit of {limit} in {percent}% of all periods, which slows it down")
def throttled(it: Container) -> Seen:
    """The kubelet's counters show that the CPU limit holds the container back."""
    if not (limit := podspec.limit(it.spec, "cpu")):
        return
    periods = it.counters.get("cpu_cfs_periods_total", 0)
    share = it.counters.get("cpu_cfs_throttled_periods_total", 0) / max(periods, 1)
    if periods >= _THROTTLED_PERIODS and share >= _THROTTLED_SHARE:
        is_slow = it.probe and not it.probe.code and not it.errors
        yield seen(firm_if(is_slow), field="resources.limits.cpu", limit=limit, percent=round(100 * share))


@refinement(RECORDED)
@says("the kubelet killed it because its postStart hook failed")
@shows("{message}")
@advises("Fix the container's postStart hook.")
def hook_fails(it: Container) -> Seen:
    """The postStart hook fails."""
    hooks = [event for event in it.events if event.get("reason") == "FailedPostStartHook"] if it.has_exited else []
    is_by_hook = it.has_exited and it.ended_by is EndedBy.POST_START_HOOK if it.ended_by else hooks
    if is_by_hook and it.ended.get("exitCode") in (0, 137, 143):  # with another code, the program was ending anyway
        yield seen(field="lifecycle.postStart", message=hooks[-1].get("message") if hooks else None)


@cause("{reason}")
@says("imagePullSecrets names {secret}, whose type {type} is not used for pulls")
@says("imagePullSecrets names {secret}, which does not exist")
@shows_near_miss
def pull_secret(it: Container) -> Seen:
    """A pull fails, and a pull secret is missing or of the wrong type."""
    error = f"{it.waiting.get('message')} {_last_pull_error(it)}"
    if "ImagePull" not in it.waiting.get("reason", "") or images.is_beyond_credentials(it, error):
        return
    for entry in it.obj["spec"].get("imagePullSecrets") or ():
        ref = Ref("Secret", entry.get("name", ""), it.namespace)
        if it.facts.is_missing(ref):
            yield seen(reason="SecretNotFound", secret=ref, missing=ref, **it.facts.near_miss(ref))
        elif (secret := it.facts.get(ref)) and not secret.get("type", "").startswith("kubernetes.io/docker"):
            yield seen(reason="InvalidPullSecret", secret=ref, type=secret.get("type"))


# -- probes -----------------------------------------------------------------------------------------------------------


@refinement(RECORDED)
@says("the probe speaks HTTPS to a plain HTTP port")
@advises("Set scheme: HTTP.")
def probe_scheme(it: Container) -> Seen:
    """A probe uses HTTPS, and the program does not."""
    if it.probe and re.search("(?i)HTTP response to HTTPS client|wrong.version.number", it.probe.failure):
        yield seen(field=it.probe.field("scheme"))


@refinement(RECORDED)
@says("the kubelet connects to {host} from the node, not from inside the pod")
@says('the container has no port named "{it.probe.action[port]}"')
@advises("{host:if}Remove the probe's host; it defaults to the pod's address.")
@advises("Use the port's number, or give the container's port that name.")
def probe_target(it: Container) -> Seen:
    """A probe names a port that is not declared, or a host of its own."""
    if it.probe and it.probe.handler != "exec":
        if not it.probe.port:
            yield seen(field=it.probe.field("port"))
        elif it.probe.action.get("host") and not it.obj["spec"].get("hostNetwork"):
            host = it.probe.action["host"]
            yield seen(basis=POSSIBLE if it.probe.code else RECORDED, field=it.probe.field("host"), host=host)


@refinement(RECORDED)
@says("it listens only on {bound[0]}, and the kubelet probes the pod's address")
@says("the probe connects to port {it.probe.port}, but the pod listens on {listening}")
@advises("{bound:if}Make the program listen on 0.0.0.0:{it.probe.port}.", "Set the probe's port to {ports:or}.")
def probe_port(it: Container) -> Seen:
    """The pod listens, but on another port or address than the probe's."""
    ip = it.obj["status"].get("podIP", "")
    if not (it.probe and it.probe.port and it.sockets) or it.sockets.accepting(ip, it.probe.port, "TCP"):
        return
    others = [port["containerPort"] for port in podspec.ports(it.obj) if port not in (it.spec.get("ports") or ())]
    if bound := it.sockets.on_port(it.probe.port, "TCP"):
        yield seen(bound=bound)
    elif ports := [port for port in it.sockets.ports(ip, "TCP") if port not in others]:
        weight = firm_if(not it.errors)
        yield seen(weight, field=it.probe.field("port"), listening=it.sockets.describe(), ports=ports)


@refinement(RECORDED)
@says("the probe's command does not exist in the container")
@advises("Use a program that the image has, with one list item for each word; or use httpGet or tcpSocket.")
def probe_command(it: Container) -> Seen:
    """A probe's command does not exist."""
    missing = "executable file not found|: not found|exec: .*no such file"
    if it.probe and it.probe.handler == "exec" and re.search(missing, it.probe.failure):
        yield seen(field=it.probe.field("command"))


@refinement(INFERRED)
@says("the program rejects the probe's Host header, which is the pod's address and changes with each pod")
@advises("Add a Host header to the probe's httpHeaders, with a name that the program accepts.")
def probe_host(it: Container) -> Seen:
    """The program refuses the probe's request, with an error that names the pod's address as the host."""
    ip = it.obj["status"].get("podIP")
    if ip and it.probe and 400 <= it.probe.code < 500 and (line := it.line(rf"host.*\b{re.escape(ip)}\b")):
        yield seen(field=it.probe.field("httpHeaders"), log=[line])


@refinement(RECORDED, proximate=True)
@says("the program answers {it.probe.code} for {it.probe.action[path]}", "the program answers {it.probe.code}")
@shows("it mounts {mounts}")
@advises(
    "{is_missing:if}If it serves its health at another path, correct the probe's. Else see why it lacks this one: "
    "{it:log}"
)
@advises("{is_guarded:if}The kubelet sends no credentials: probe a path that needs none, or send them in httpHeaders.")
@advises("It does not say why. If it checks the Host header, set that in httpHeaders; for TLS, set scheme: HTTPS.")
def probe_path(it: Container) -> Seen:
    """The program refuses the probe's request, and logs no error of its own."""
    if it.probe and 400 <= it.probe.code < 500 and not it.errors:
        kinds = {"is_missing": it.probe.code in (404, 405), "is_guarded": it.probe.code in (401, 403)}
        mounts = [f"{list(files)} at {mount['mountPath']}" for mount in it.mounts if (files := it.config.files(mount))]
        yield seen(field=it.probe.field("path"), mounts=mounts, **kinds)


@refinement(RECORDED, proximate=True)
@says("the answer takes longer than the probe's timeoutSeconds, {seconds}")
@shows("its CPU limit of {limit} may be what slows it down")
@advises(
    "Find out how long the check takes. If that is normal, raise timeoutSeconds above it; if not, the program hangs: "
    "{it:log}"
)
def probe_timeout(it: Container) -> Seen:
    """A probe times out, and the program logs no error."""
    if it.probe and _TIMED_OUT.search(it.probe.failure) and not any(map(logs.severity, it.records[-3:])):
        field = f"{it.probe.kind}Probe.timeoutSeconds"
        yield seen(field=field, seconds=it.probe.spec.get("timeoutSeconds", 1), limit=it.config.limit("cpu"))


@refinement(RECORDED, proximate=True)
@says("the probe connects to port {it.probe.port}, but the container and its Services use {declared}")
@says("the probe found nothing on port {it.probe.port} in about {seconds}s")
@shows("{seconds:if}either it needs longer to start, or it listens on another port, or only on 127.0.0.1")
@advises("{declared:if}Set the probe's port to one that the program listens on.")
@advises("{is_startup:if}If it needs longer to start, raise the startupProbe's failureThreshold to cover that.")
@advises("If it needs longer to start, add a startupProbe for that. If not, compare its port and address.")
def probe_too_early(it: Container) -> Seen:
    """Nothing listens on a probe's port, and the program logs no error: the port is undeclared, or the start slow."""
    probe = it.probe
    is_unheard = probe and probe.port and (not probe.failure or re.search("refused|connect", probe.failure))
    if not (probe and is_unheard) or it.errors:
        return
    fronts = [service for service in it.facts.all("Service", it.namespace) if network.selects(service, it.obj)]
    declared = [port["containerPort"] for port in it.spec.get("ports") or ()]
    declared += [port.target for each in fronts for port in network.ports_of(each) if isinstance(port.target, int)]
    is_named = probe.port in declared or str(probe.port) in re.findall(r"\d+", f"{it.command} {it.spec.get('env')}")
    basis = RECORDED if probe.failure else POSSIBLE
    if declared and not is_named and not (it.sockets and it.sockets.on_port(probe.port, "TCP")):
        yield seen(basis=basis, field=probe.field("port"), declared=declared)
    elif it.has_exited:
        waits = probe.spec.get("periodSeconds", 10) * probe.spec.get("failureThreshold", 3)
        seconds = probe.spec.get("initialDelaySeconds", 0) + waits
        yield seen(basis=basis, field=f"{probe.kind}Probe", seconds=seconds, is_startup=probe.kind == "startup")

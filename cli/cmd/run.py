"""``mk8s run``: creates a pod from an image and optionally attaches to it. Upstream: ``kubectl/pkg/cmd/run``."""

import re

from minik8s.api.pod import TERMINAL_PHASES
from minik8s.apimachinery.meta import Object
from minik8s.cli import flags
from minik8s.cli.cmd.deleting import delete_all
from minik8s.cli.cmd.detach import DetachKeys
from minik8s.cli.command import declare
from minik8s.cli.flaggroups import (
    AttachFlags,
    DeleteFlags,
    DetachFlags,
    FilenameFlags,
    GeneratorFlags,
    PodRunningTimeoutFlags,
    RecordFlags,
    field_manager_flag,
)
from minik8s.cli.flags import key_values
from minik8s.cli.generators import labels_of, new_object
from minik8s.cli.generators.overrides import OverrideFlags, apply_overrides
from minik8s.cli.resource import builder, watching, writer
from minik8s.cli.resource.creation import create, report
from minik8s.cli.resource.deletion import wait_until_gone
from minik8s.cli.util.errors import CliError, Failures, UsageError, print_error
from minik8s.cli.util.session import Session, require, with_timeout
from minik8s.kubeclient.rest import ApiError

#: An image reference: optional host and port, lowercase path, optional tag and digest.
IMAGE_REFERENCE = re.compile(
    r"(?:[a-zA-Z0-9][a-zA-Z0-9.-]*(?::[0-9]+)?/)?[a-z0-9]+(?:(?:[._]|__|-+|/)[a-z0-9]+)*(?::\w[\w.-]{0,127})?"
    r"(?:@[A-Za-z][\w.+-]*:[0-9a-fA-F]{32,})?"
)


def pod_of(options: RunOptions, name: str) -> Object:
    """Build the pod that the flags describe, with fields in the order in which kubectl prints them."""
    container: Object = {"name": name, "image": options.image}
    words = options.words[1:]
    if words:
        container["command" if options.command_ else "args"] = words
    if options.port:
        container["ports"] = [{"containerPort": int(options.port)}]
    if options.env:
        container["env"] = [_variable(text) for text in options.env]
    container["resources"] = {}
    if options.image_pull_policy:
        container["imagePullPolicy"] = options.image_pull_policy
    if options.privileged:
        container["securityContext"] = {"privileged": True}
    if options.stdin:
        container["stdin"] = True
        if not options.leave_stdin_open:
            container["stdinOnce"] = True
    if options.tty:
        container["tty"] = True

    labels = labels_of(options.labels) if options.labels else {"run": name}
    metadata = {"labels": labels}
    if options.annotations:
        metadata["annotations"] = key_values(options.annotations)
    spec = {"containers": [container], "restartPolicy": options.restart, "dnsPolicy": "ClusterFirst"}
    return {**new_object("v1", "Pod", name, **metadata), "spec": spec, "status": {}}


def _variable(text: str) -> Object:
    name, equals, value = text.partition("=")
    if not (name and equals):
        raise CliError(f"invalid env: {text}")
    return {"name": name, **({"value": value} if value else {})}


def _check(options: RunOptions) -> None:
    """Raise CliError if a flag is missing or invalid, or contradicts another."""
    require(options, "image")
    writer.check(options)
    if not options.words or options.before_dash == 0:
        raise UsageError("NAME is required for run")
    if not IMAGE_REFERENCE.fullmatch(options.image):
        raise CliError(f'Invalid image name "{options.image}": invalid reference format')
    if options.tty and not options.stdin:
        raise UsageError("-i/--stdin is required for containers with -t/--tty=true")
    if options.tty:
        DetachKeys(options.detach_keys)
    if options.expose and not options.port:
        raise UsageError("--port must be set when exposing a service")
    if options.port and not re.fullmatch(r"[-+]?[0-9]{1,18}", options.port):
        raise CliError(f"--port must be a number, not {options.port!r}")
    if options.restart not in ("Always", "OnFailure", "Never"):
        raise UsageError(f"invalid restart policy: {options.restart}")
    if options.image_pull_policy not in ("", "Always", "IfNotPresent", "Never"):
        raise UsageError(f"invalid image pull policy: {options.image_pull_policy}")
    if options.rm and not options.attach:
        raise UsageError("--rm should only be used for attached containers")
    if options.attach and writer.dry_run(options) != "none":
        raise UsageError(
            "--dry-run=[server|client] can't be used with attached containers options (--attach, --stdin, or --tty)"
        )


class RunOptions(
    OverrideFlags,
    FilenameFlags,
    RecordFlags,
    GeneratorFlags,
    DeleteFlags,
    PodRunningTimeoutFlags,
    AttachFlags,
    DetachFlags,
):
    field_manager: str = field_manager_flag("kubectl-run")
    annotations: list[str] = flags.string_array("annotation as KEY=VALUE; may be repeated")
    attach: bool = flags.boolean("wait for the pod to start, then attach to it")
    command_: bool = flags.boolean("treat the words after -- as the command, not as its arguments")
    env: list[str] = flags.string_array("environment variable as KEY=VALUE; may be repeated")
    expose: bool = flags.boolean("also create a Service for --port")
    image: str = flags.string("image of the container")
    image_pull_policy: str = flags.string("pull policy: Always, IfNotPresent or Never")
    labels: str = flags.string("labels of the pod", short="l")
    leave_stdin_open: bool = flags.boolean("keep the container's standard input open after the first attach")
    pod_running_timeout: float = flags.duration("how long to wait for the pod to start", default="1m0s")
    port: str = flags.string("container port to declare")
    privileged: bool = flags.boolean("run the container in privileged mode")
    restart: str = flags.string("restart policy: Always, OnFailure or Never", default="Always")
    rm: bool = flags.boolean("delete the pod when the attached session ends")
    container: str = ""  # no flag: it is the pod's only one


@declare(
    "run",
    RunOptions,
    usage='NAME --image=image [--env="key=value"] [--port=port] [--command] -- [COMMAND] [args...]',
    examples="""
    mk8s run web --image=nginx --port=80
    mk8s run -it --rm shell --image=mk8s.local/host -- sh
    """,
)
async def run(session: Session, options: RunOptions) -> int:
    """Create the pod, then its Service if asked to, and attach. ``--rm`` removes both, also after a failure."""
    if options.stdin and "attach" not in options.given:
        options.attach = True
    _check(options)
    name = options.words[0]
    pod = await create(session, options, apply_overrides(options, pod_of(options, name)))
    created = [pod]
    failures = Failures()
    if options.expose:
        try:
            created.append(await create(session, options, _service_of_run(options, name)))
            report(options, created[-1], "created")
        except ApiError as error:
            failures.add(error)
    if not options.attach:
        report(options, pod, "created")
        return failures.report()
    try:
        code = await _attach(session, options, pod["metadata"]["name"])
    finally:
        if options.rm:
            items = [await builder.from_manifest(session, obj) for obj in created]
            deleted = await delete_all(session, options, items, failures, quiet=options.quiet)
            await wait_until_gone(session, deleted, options.timeout)
    return failures.report() or code


def _service_of_run(options: RunOptions, name: str) -> Object:
    port = int(options.port)
    selector = labels_of(options.labels) if options.labels else {"run": name}
    spec = {"ports": [{"protocol": "TCP", "port": port, "targetPort": port}], "selector": selector}
    metadata = {"labels": selector} if options.labels else {}
    return {**new_object("v1", "Service", name, **metadata), "spec": spec, "status": {"loadBalancer": {}}}


async def _attach(session: Session, options: RunOptions, name: str) -> int:
    """Attach to the new pod. Return its exit code, or 0 if it will be restarted or its stdin stays open."""
    from minik8s.cli.cmd.exec import attach_or_log  # noqa: PLC0415

    pod = await wait_for_phase(session, name, ("Running", "Succeeded", "Failed"), options.pod_running_timeout)
    if not options.quiet and pod["status"]["phase"] == "Running":
        print_error("If you don't see a command prompt, try pressing enter.")
    options.container = pod["spec"]["containers"][0]["name"]
    await attach_or_log(session, options, pod)
    if options.restart == "Always" or options.leave_stdin_open:
        return 0
    return _exit_code(await wait_for_phase(session, name, TERMINAL_PHASES, 0))


def _exit_code(pod: Object) -> int:
    if pod["status"]["phase"] == "Succeeded":
        return 0
    statuses = pod["status"].get("containerStatuses") or [{}]
    terminated = (statuses[0].get("state") or {}).get("terminated") or {}
    meta = pod["metadata"]
    print_error(f"pod {meta['namespace']}/{meta['name']} terminated ({terminated.get('reason', 'Error')})")
    if terminated.get("message"):
        print_error(terminated["message"])
    return terminated.get("exitCode") or 1


async def wait_for_phase(session: Session, name: str, phases: tuple[str, ...], seconds: float) -> Object:
    """Wait until the pod is in one of these phases and return it. Raises CliError after ``seconds`` (0: no timeout)."""
    try:
        return await with_timeout(session, seconds, _watch_phase, name, phases)
    except TimeoutError:
        raise CliError("timed out waiting for the condition") from None


async def _watch_phase(session: Session, name: str, phases: tuple[str, ...]) -> Object:
    async for pod in watching.states(session.client.resource("v1", "pods"), session.namespace, name):
        if pod is None:
            break
        if (pod.get("status") or {}).get("phase") in phases:
            return pod
    raise CliError(f"pod {name} was deleted")

"""``mk8s run``: creates a pod from an image and optionally attaches to it. Upstream: ``kubectl/pkg/cmd/run``."""

import re

from minik8s.apimachinery.meta import Object
from minik8s.cli.cmd.create import create_generated
from minik8s.cli.cmd.delete import until_gone
from minik8s.cli.generators import head, labels_of, target
from minik8s.cli.generators.workloads import command_of
from minik8s.cli.resource import builder, writer
from minik8s.cli.util.flags import Options
from minik8s.cli.util.session import CliError, Session, UsageError, require, say_error, within

#: An image reference: optional host and port, lowercase path, optional tag and digest.
_IMAGE = re.compile(
    r"(?:[a-zA-Z0-9][a-zA-Z0-9.-]*(?::[0-9]+)?/)?[a-z0-9]+(?:(?:[._]|__|-+|/)[a-z0-9]+)*(?::\w[\w.-]{0,127})?"
    r"(?:@[A-Za-z][\w.+-]*:[0-9a-fA-F]{32,})?"
)


def pod_of(options: Options, name: str) -> Object:
    """Build the pod that the flags describe, with fields in the order in which kubectl prints them."""
    container: Object = {"name": name, "image": options.image}
    words = command_of(options) or options.words[1:]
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
    more = {"labels": labels}
    if options.annotations:
        more["annotations"] = dict(text.partition("=")[::2] for text in options.annotations)
    spec = {"containers": [container], "restartPolicy": options.restart, "dnsPolicy": "ClusterFirst"}
    return {**head("v1", "Pod", name, **more), "spec": spec, "status": {}}


def _variable(text: str) -> Object:
    name, equals, value = text.partition("=")
    if not (name and equals):
        raise CliError(f"invalid env: {text}")
    return {"name": name, **({"value": value} if value else {})}


def _overridden(options: Options, made: Object) -> Object:
    import orjson

    from minik8s.apimachinery.patch import json_merge

    if not options.overrides:
        return made
    if options.override_type != "merge":
        raise CliError("--override-type: only merge is supported here")
    try:
        return json_merge.apply(made, orjson.loads(options.overrides))
    except orjson.JSONDecodeError as error:
        raise CliError(f"invalid --overrides: {error}") from None


def _check(options: Options) -> None:
    require(options, "image")
    if not options.words:
        raise UsageError("NAME is required for run")
    if not _IMAGE.fullmatch(options.image):
        raise CliError(f'Invalid image name "{options.image}": invalid reference format')
    if options.tty and not options.stdin:
        raise UsageError("-i/--stdin is required for containers with -t/--tty=true")
    if options.expose and not options.port:
        raise UsageError("--port must be set when exposing a service")
    if options.restart not in ("Always", "OnFailure", "Never"):
        raise UsageError(f"invalid restart policy: {options.restart}")
    if options.rm and not (options.attach or options.stdin):
        raise UsageError("--rm should only be used for attached containers")
    if (options.attach or options.stdin) and writer.dry_run(options) != "none" and options.attach:
        raise UsageError(
            "--dry-run=[server|client] can't be used with attached containers options (--attach, --stdin, or --tty)"
        )


async def run(session: Session, options: Options) -> int:
    _check(options)
    name = options.words[0]
    pod = _overridden(options, pod_of(options, name))
    attach = (options.attach or options.stdin) and writer.dry_run(options) == "none"
    if options.expose:
        await create_generated(session, options, _service_of_run(options, name), "")
    options.silent = attach
    await create_generated(session, options, pod, "")
    return await _joined(session, options, name) if attach else 0


def _service_of_run(options: Options, name: str) -> Object:
    port = int(options.port)
    selector = labels_of(options.labels) if options.labels else {"run": name}
    spec = {"ports": [{"protocol": "TCP", "port": port, "targetPort": port}], "selector": selector}
    return {**head("v1", "Service", name), "spec": spec, "status": {"loadBalancer": {}}}


async def _joined(session: Session, options: Options, name: str) -> int:
    """Attach to the new pod. Return its exit code, or 0 if it will be restarted or its stdin stays open."""
    from minik8s.cli.cmd.exec import attach_or_log

    resource = await session.mapper.resolve("pods")
    client = resource.at(session.client)
    pod = await reached(session, name, ("Running", "Succeeded", "Failed"), options.pod_running_timeout)
    item = builder.Info(resource, name, session.namespace, pod)
    try:
        if not options.quiet:
            say_error("If you don't see a command prompt, try pressing enter.")
        options.container = name
        await attach_or_log(session, options, pod)
        if options.restart == "Always" or options.leave_stdin_open:
            return 0
        pod = await reached(session, name, ("Succeeded", "Failed"), 0)
        return _exit_code(pod)
    finally:
        if options.rm:
            grace = options.grace_period if options.grace_period >= 0 else None
            how = options.cascade.capitalize()
            await client.delete(name, session.namespace, grace_period_seconds=grace, propagation_policy=how)
            if not options.quiet:
                print(f'pod "{name}" deleted', flush=True)
            await until_gone(session, item, pod["metadata"]["uid"])


def _exit_code(pod: Object) -> int:
    if pod["status"]["phase"] == "Succeeded":
        return 0
    statuses = pod["status"].get("containerStatuses") or [{}]
    ended = (statuses[0].get("state") or {}).get("terminated") or {}
    meta = pod["metadata"]
    say_error(f"pod {meta['namespace']}/{meta['name']} terminated ({ended.get('reason', 'Error')})")
    if ended.get("message"):
        say_error(ended["message"])
    return ended.get("exitCode") or 1


async def reached(session: Session, name: str, phases: tuple[str, ...], seconds: float) -> Object:
    """Wait until the pod is in one of these phases and return it. Raises CliError after ``seconds`` (0: no timeout)."""
    try:
        return await within(session, seconds, _reached, name, phases)
    except TimeoutError:
        raise CliError("timed out waiting for the condition") from None


async def _reached(session: Session, name: str, phases: tuple[str, ...]) -> Object:
    client = session.client.resource("v1", "pods")
    field = f"metadata.name={name}"
    while True:
        pod = await client.get(name, session.namespace)
        if (pod.get("status") or {}).get("phase") in phases:
            return pod
        version = pod["metadata"]["resourceVersion"]
        async for event in client.watch(
            session.namespace, resource_version=version, field_selector=field, bookmarks=False
        ):
            if event.type == "DELETED":
                raise CliError(f"pod {name} was deleted")
            break


_EXPOSED = {
    ("", "Pod"): (),
    ("", "Service"): ("spec", "selector"),
    ("", "ReplicationController"): ("spec", "selector"),
    ("apps", "Deployment"): ("spec", "selector", "matchLabels"),
    ("apps", "ReplicaSet"): ("spec", "selector", "matchLabels"),
}


async def expose(session: Session, options: Options) -> int:
    for item in await builder.select(session, options, options.words):
        kind = (item.resource.group, item.resource.kind)
        if kind not in _EXPOSED:
            group = f".{item.resource.group}" if item.resource.group else ""
            raise CliError(f"cannot expose a {item.resource.kind}{group}")
        selector = _introspected(item, _EXPOSED[kind])
        selector = labels_of(options.selector) if options.selector else selector
        if not selector:
            raise CliError(
                "couldn't retrieve selectors via --selector flag or introspection: the object has no labels and cannot be exposed"
            )
        service = _overridden(options, _service(options, item, selector))
        options.done = "exposed"
        await create_generated(session, options, service, "")
    return 0


def _introspected(item: builder.Info, path: tuple[str, ...]) -> dict[str, str]:
    """Return the labels that a Service needs to select the object's pods: its selector, or a pod's own labels."""
    found = item.found if path else item.found["metadata"]
    for step in path or ("labels",):
        found = found.get(step) or {}
    return found


def _service(options: Options, item: builder.Info, selector: dict[str, str]) -> Object:
    labels = labels_of(options.labels) if options.labels else item.found["metadata"].get("labels")
    spec: Object = {"ports": _ports(options, item), "selector": selector}
    cluster_ip = options.cluster_ip
    if cluster_ip:
        spec["clusterIP"] = cluster_ip
    if options.type:
        spec["type"] = options.type
    if options.external_ip:
        spec["externalIPs"] = [options.external_ip]
    if options.session_affinity:
        spec["sessionAffinity"] = options.session_affinity
    if options.load_balancer_ip:
        spec["loadBalancerIP"] = options.load_balancer_ip
    made = head("v1", "Service", options.name or item.name[:63], **({"labels": labels} if labels else {}))
    return {**made, "spec": spec, "status": {"loadBalancer": {}}}


def _ports(options: Options, item: builder.Info) -> list[Object]:
    """Build the Service's ports from ``--port``, or else from the ports that the object declares."""
    spec: Object = item.found["spec"]
    spec = (spec.get("template") or {}).get("spec") or spec
    if item.resource.kind == "Service":
        found = [(port["port"], port.get("protocol", "TCP")) for port in spec.get("ports") or []]
    else:
        declared = [port for c in spec.get("containers") or [] for port in c.get("ports") or []]
        found = [(port["containerPort"], port.get("protocol", "TCP")) for port in declared]
    protocols = dict(found)
    if options.port:
        found = [(int(port), protocols.get(int(port), "TCP")) for port in options.port.split(",")]
    if not found:
        raise CliError("couldn't find port via --port flag or introspection")
    made = []
    for number, (port, protocol) in enumerate(found, 1):
        name = {"name": f"port-{number}"} if len(found) > 1 else {}
        to = target(options.target_port) if options.target_port else port
        made.append({**name, "protocol": options.protocol or protocol, "port": port, "targetPort": to})
    return made


async def autoscale(session: Session, options: Options) -> int:
    require(options, "max")
    if options.max < 1:
        raise CliError(f"--max=MAXPODS is required and must be at least 1, max: {options.max}")
    if options.max < options.min:
        raise CliError(
            f"--max=MAXPODS must be larger or equal to --min=MINPODS, max: {options.max}, min: {options.min}"
        )
    for item in await builder.select(session, options, options.words):
        if "scale" not in item.resource.subresources:
            where = f"{item.resource.group}/{item.resource.version}, Resource={item.resource.plural}"
            raise CliError(
                f"cannot autoscale a {item.resource.kind}: could not find scale subresource for {where} in discovery information"
            )
        reference = {"kind": item.resource.kind, "name": item.name, "apiVersion": item.resource.api_version}
        spec: Object = {"scaleTargetRef": reference}
        if options.min > 0:
            spec["minReplicas"] = options.min
        spec["maxReplicas"] = options.max
        if options.cpu_percent >= 0:
            wanted = {"type": "Utilization", "averageUtilization": options.cpu_percent}
            spec["metrics"] = [{"type": "Resource", "resource": {"name": "cpu", "target": wanted}}]
        made = head("autoscaling/v2", "HorizontalPodAutoscaler", options.name or item.name)
        options.done = "autoscaled"
        status = {"desiredReplicas": 0, "currentMetrics": None}
        await create_generated(session, options, {**made, "spec": spec, "status": status}, "")
    return 0

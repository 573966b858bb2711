"""Describers for Pods and pod templates."""

from minik8s.apimachinery.meta import Object
from minik8s.cli.describers.formatting import controller, truth
from minik8s.cli.describers.writer import PrefixWriter, age, long_time
from minik8s.cli.util.session import Session


async def describe_pod(session: Session, pod: Object, prose: PrefixWriter) -> None:
    meta = pod["metadata"]
    spec = pod["spec"]
    status = pod.get("status") or {}
    prose.heading(pod)
    prose.line(0, "Priority:", spec.get("priority") or 0)
    if spec.get("priorityClassName"):
        prose.line(0, "Priority Class Name:", spec["priorityClassName"])
    if spec.get("serviceAccountName"):
        prose.line(0, "Service Account:", spec["serviceAccountName"])
    node = spec.get("nodeName")
    prose.line(0, "Node:", f"{node}/{status.get('hostIP') or ''}" if node else "<none>")
    if status.get("startTime"):
        prose.line(0, "Start Time:", long_time(status["startTime"]))
    prose.mapping(0, "Labels:", meta.get("labels"))
    prose.annotations(meta.get("annotations"))
    if meta.get("deletionTimestamp"):
        prose.line(0, "Status:", f"Terminating (lasts {age(meta['deletionTimestamp'])})")
        prose.line(0, "Termination Grace Period:", f"{meta.get('deletionGracePeriodSeconds')}s")
    else:
        prose.line(0, "Status:", status.get("phase"))
    for name in ("reason", "message"):
        if status.get(name):
            prose.line(0, f"{name.capitalize()}:", status[name])
    prose.line(0, "IP:", status.get("podIP") or "")
    ips = status.get("podIPs") or []
    prose.line(0, "IPs:", *([] if ips else ["<none>"]))
    for entry in ips:
        prose.line(1, "IP:", entry["ip"])
    if controller(pod):
        prose.line(0, "Controlled By:", controller(pod))
    if spec.get("initContainers"):
        _containers(prose, "Init Containers", spec["initContainers"], status.get("initContainerStatuses"), pod=pod)
    _containers(prose, "Containers", spec["containers"], status.get("containerStatuses"), pod=pod)
    prose.conditions(status.get("conditions"), reasons=False)
    _volumes(prose, 0, spec.get("volumes"))
    if status.get("qosClass"):
        prose.line(0, "QoS Class:", status["qosClass"])
    prose.mapping(0, "Node-Selectors:", spec.get("nodeSelector"))
    _tolerations(prose, 0, spec.get("tolerations"))


def _tolerations(prose: PrefixWriter, level: int, tolerations: list[Object] | None) -> None:
    shown = []
    for toleration in sorted(tolerations or [], key=lambda t: t.get("key") or ""):
        text = toleration.get("key") or ""
        if toleration.get("value"):
            text += f"={toleration['value']}"
        if toleration.get("effect"):
            text += f":{toleration['effect']}"
        if toleration.get("operator") == "Exists":
            text = f"{text} op=Exists" if text else "op=Exists"
        if toleration.get("tolerationSeconds") is not None:
            text += f" for {toleration['tolerationSeconds']}s"
        shown.append(text)
    prose.line(level, "Tolerations:", shown[0] if shown else "<none>")
    for text in shown[1:]:
        prose.line(level, "", text)


def _containers(
    prose: PrefixWriter, title: str, containers: list[Object], statuses: list[Object] | None, *, pod: Object | None
) -> None:
    """Describe a list of containers. ``pod`` is None for a pod template, whose heading is indented one more level."""
    by_name = {status["name"]: status for status in statuses or []}
    prose.line(0 if pod else 1, f"{title}:")
    for container in containers:
        prose.line(1, f"{'' if pod else ' '}{container['name']}:")
        inner = 2
        status = by_name.get(container["name"])
        if status:
            prose.line(inner, "Container ID:", status.get("containerID") or "")
        prose.line(inner, "Image:", container.get("image") or "")
        if status:
            prose.line(inner, "Image ID:", status.get("imageID") or "")
        _ports(prose, inner, container.get("ports") or [])
        for name in ("command", "args"):
            if container.get(name):
                prose.line(inner, f"{name.capitalize()}:")
                for word in container[name]:
                    for part in word.split("\n"):
                        prose.line(inner + 1, part)
        if status:
            _state(prose, inner, "State:", status.get("state") or {})
            if status.get("lastState"):
                _state(prose, inner, "Last State:", status["lastState"])
            prose.line(inner, "Ready:", "True" if status.get("ready") else "False")
            prose.line(inner, "Restart Count:", status.get("restartCount") or 0)
        _resources(prose, inner, container.get("resources") or {})
        for name in ("liveness", "readiness", "startup"):
            if container.get(f"{name}Probe"):
                prose.line(inner, f"{name.capitalize()}:", _probe(container[f"{name}Probe"]))
        _environment(prose, inner, container, pod)
        _mounts(prose, inner, container.get("volumeMounts") or [])


def _ports(prose: PrefixWriter, level: int, ports: list[Object]) -> None:
    shown = ", ".join(f"{p['containerPort']}/{p.get('protocol', 'TCP')}" for p in ports)
    hosts = ", ".join(f"{p.get('hostPort', 0)}/{p.get('protocol', 'TCP')}" for p in ports)
    plural = "s" if len(ports) > 1 else ""
    prose.line(level, f"Port{plural}:", shown or "<none>")
    prose.line(level, f"Host Port{plural}:", hosts or "<none>")


def _state(prose: PrefixWriter, level: int, name: str, state: Object) -> None:
    if "running" in state:
        prose.line(level, name, "Running")
        prose.line(level + 1, "Started:", long_time(state["running"].get("startedAt")))
    elif "terminated" in state:
        ended = state["terminated"]
        prose.line(level, name, "Terminated")
        for key in ("reason", "message"):
            if ended.get(key):
                prose.line(level + 1, f"{key.capitalize()}:", ended[key])
        prose.line(level + 1, "Exit Code:", ended.get("exitCode"))
        if ended.get("signal"):
            prose.line(level + 1, "Signal:", ended["signal"])
        prose.line(level + 1, "Started:", long_time(ended.get("startedAt")))
        prose.line(level + 1, "Finished:", long_time(ended.get("finishedAt")))
    else:
        prose.line(level, name, "Waiting")
        waiting = state.get("waiting") or {}
        for key in ("reason", "message"):
            if waiting.get(key):
                prose.line(level + 1, f"{key.capitalize()}:", waiting[key])


def _resources(prose: PrefixWriter, level: int, resources: Object) -> None:
    for name in ("limits", "requests"):
        if resources.get(name):
            prose.line(level, f"{name.capitalize()}:")
            for key, value in sorted(resources[name].items()):
                prose.line(level + 1, f"{key}:", value)


def _probe(probe: Object) -> str:
    timing = (
        f"delay={probe.get('initialDelaySeconds') or 0}s timeout={probe.get('timeoutSeconds')}s period={probe.get('periodSeconds')}s "
        f"#success={probe.get('successThreshold')} #failure={probe.get('failureThreshold')}"
    )
    if probe.get("exec"):
        return f"exec [{' '.join(probe['exec'].get('command') or [])}] {timing}"
    if probe.get("httpGet"):
        get = probe["httpGet"]
        url = f"{get.get('scheme', 'HTTP').lower()}://{get.get('host') or ''}:{get['port']}/{(get.get('path') or '').lstrip('/')}"
        return f"http-get {url} {timing}"
    if probe.get("tcpSocket"):
        return f"tcp-socket {probe['tcpSocket'].get('host') or ''}:{probe['tcpSocket']['port']} {timing}"
    if probe.get("grpc"):
        return f"grpc <pod>:{probe['grpc']['port']} {probe['grpc'].get('service') or ''} {timing}"
    return f"unknown {timing}"


def _environment(prose: PrefixWriter, level: int, container: Object, pod: Object | None) -> None:
    if container.get("envFrom"):
        prose.line(level, "Environment Variables from:")
        for source in container["envFrom"]:
            kind = "ConfigMap" if "configMapRef" in source else "Secret"
            reference = source.get("configMapRef") or source.get("secretRef") or {}
            prefix = f" with prefix '{source['prefix']}'" if source.get("prefix") else ""
            prose.line(level + 1, reference["name"], f"{kind}{prefix}", f"Optional: {truth(reference.get('optional'))}")
    variables = container.get("env") or []
    prose.line(level, "Environment:", *([] if variables else ["<none>"]))
    for variable in variables:
        first, *more = _variable(variable, pod).split("\n")
        prose.line(level + 1, f"{variable['name']}:", first)
        for line in more:
            prose.line(level + 1, "", line)


def _variable(variable: Object, pod: Object | None) -> str:
    source = variable.get("valueFrom")
    if not source:
        return variable.get("value") or ""
    if "fieldRef" in source:
        path = source["fieldRef"]["fieldPath"]
        value = _field_of(pod, path) if pod else ""
        return f"{value} ({source['fieldRef'].get('apiVersion', 'v1')}:{path})"
    if "resourceFieldRef" in source:
        reference = source["resourceFieldRef"]
        return f"{reference.get('containerName') or ''} ({reference['resource']})"
    for name, kind in (("configMapKeyRef", "config map"), ("secretKeyRef", "secret")):
        if name in source:
            reference = source[name]
            return f"<set to the key '{reference['key']}' of {kind} '{reference['name']}'>  Optional: {truth(reference.get('optional'))}"
    return ""


def _field_of(pod: Object, path: str) -> str:
    """Return the value of a downward API field path in the pod, such as ``metadata.name``, ``status.podIP`` or one
    label.
    """
    from minik8s.apimachinery.jsonpath import JSONPath, show

    field, bracket, key = path.partition("[")
    escaped = key.replace(".", "\\.")  # dots in a label key are not path separators
    values = JSONPath(f"{{.{field}{bracket}{escaped}}}").values(pod, missing_ok=True)
    return show(values[0]) if values else ""


def _mounts(prose: PrefixWriter, level: int, mounts: list[Object]) -> None:
    prose.line(level, "Mounts:", *([] if mounts else ["<none>"]))
    for mount in sorted(mounts, key=lambda m: m["mountPath"]):
        flags = ["ro" if mount.get("readOnly") else "rw"]
        if mount.get("subPath"):
            flags.append(f'path="{mount["subPath"]}"')
        prose.line(level + 1, f"{mount['mountPath']} from {mount['name']} ({','.join(flags)})")


_VOLUME_WORDS = {
    "emptyDir": "EmptyDir (a temporary directory that shares a pod's lifetime)",
    "hostPath": "HostPath (bare host directory volume)",
    "configMap": "ConfigMap (a volume populated by a ConfigMap)",
    "secret": "Secret (a volume populated by a Secret)",
    "downwardAPI": "DownwardAPI (a volume populated by information about the pod)",
    "projected": "Projected (a volume that contains injected data from multiple sources)",
    "persistentVolumeClaim": "PersistentVolumeClaim (a reference to a PersistentVolumeClaim in the same namespace)",
    "nfs": "NFS (an NFS mount that lasts the lifetime of a pod)",
}


def _volumes(prose: PrefixWriter, level: int, volumes: list[Object] | None) -> None:
    prose.line(level, "Volumes:", *([] if volumes else ["<none>"]))
    for volume in volumes or []:
        prose.line(1, f"{' ' * level}{volume['name']}:")
        kind = next((k for k in volume if k != "name"), "emptyDir")
        source = volume.get(kind) or {}
        prose.line(2, "Type:", _VOLUME_WORDS.get(kind, kind))
        if kind == "configMap":
            prose.line(2, "Name:", source.get("name"))
            prose.line(2, "Optional:", truth(source.get("optional")))
        elif kind == "secret":
            prose.line(2, "SecretName:", source.get("secretName"))
            prose.line(2, "Optional:", truth(source.get("optional")))
        elif kind == "emptyDir":
            prose.line(2, "Medium:", source.get("medium") or "")
            prose.line(2, "SizeLimit:", source.get("sizeLimit") or "<unset>")
        elif kind == "hostPath":
            prose.line(2, "Path:", source.get("path"))
            prose.line(2, "HostPathType:", source.get("type") or "")
        elif kind == "persistentVolumeClaim":
            prose.line(2, "ClaimName:", source.get("claimName"))
            prose.line(2, "ReadOnly:", truth(source.get("readOnly")))
        elif kind == "projected":
            _projected(prose, 2, source)


def _projected(prose: PrefixWriter, level: int, projected: Object) -> None:
    for source in projected.get("sources") or []:
        if "serviceAccountToken" in source:
            prose.line(level, "TokenExpirationSeconds:", source["serviceAccountToken"].get("expirationSeconds"))
        elif "configMap" in source:
            prose.line(level, "ConfigMapName:", source["configMap"].get("name"))
            prose.line(level, "Optional:", truth(source["configMap"].get("optional")))
        elif "secret" in source:
            prose.line(level, "SecretName:", source["secret"].get("name"))
            prose.line(level, "Optional:", truth(source["secret"].get("optional")))
        elif "downwardAPI" in source:
            prose.line(level, "DownwardAPI:", "true")


def pod_template(prose: PrefixWriter, template: Object) -> None:
    prose.line(0, "Pod Template:")
    meta = template.get("metadata") or {}
    spec = template["spec"]
    prose.mapping(1, "Labels:", meta.get("labels"))
    if meta.get("annotations"):
        prose.mapping(1, "Annotations:", meta["annotations"])
    if spec.get("serviceAccountName"):
        prose.line(1, "Service Account:", spec["serviceAccountName"])
    if spec.get("initContainers"):
        _containers(prose, "Init Containers", spec["initContainers"], None, pod=None)
    _containers(prose, "Containers", spec["containers"], None, pod=None)
    _volumes(prose, 1, spec.get("volumes"))
    if spec.get("priorityClassName"):
        prose.line(1, "Priority Class Name:", spec["priorityClassName"])
    prose.mapping(1, "Node-Selectors:", spec.get("nodeSelector"))
    _tolerations(prose, 1, spec.get("tolerations"))

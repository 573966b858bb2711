"""The facts about a container's configuration: its settings, variables, credentials and mounted files."""

import base64
import posixpath
import re
from functools import cached_property
from typing import NamedTuple, override

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.diagnosis.facts import logs, podspec
from minik8s.diagnosis.facts.store import Facts
from minik8s.diagnosis.model import Ref

_NEIGHBOURS = ("Service", "NetworkPolicy", "Deployment", "StatefulSet", "Job")
_MOST_CHANGES = 3


class Variable(NamedTuple):
    """An environment variable. ``source`` is its ConfigMap or Secret. Never show the value from a Secret."""

    name: str
    value: str
    source: Ref | None = None
    key: str = ""

    @property
    def is_secret(self) -> bool:
        """Whether it comes from a Secret."""
        return self.source is not None and self.source.kind == "Secret"

    @override
    def __str__(self) -> str:
        return f"variable {self.name}" + (f" (key {self.key} of {self.source})" if self.source else "")


def data_of(obj: Object | None) -> dict[str, str]:
    """Return the text of each key of a ConfigMap or Secret."""
    data = (obj or {}).get("data") or {}
    if obj and obj["kind"] == "Secret":
        return {key: base64.b64decode(value or "").decode(errors="replace") for key, value in data.items()}
    return {**dict.fromkeys((obj or {}).get("binaryData") or (), ""), **data}


class Configuration:
    """What the container ``spec`` of the pod ``obj`` is given. ``started`` is empty unless it runs."""

    def __init__(self, facts: Facts, obj: Object, spec: Object, started: str) -> None:
        self.facts = facts
        self.obj = obj
        self.spec = spec
        self.started = started
        self.namespace = meta.namespace(obj)
        self.mounts: list[Object] = spec.get("volumeMounts") or []

    def security(self, name: str) -> object:
        """Return a setting of its securityContext, or else of the pod's."""
        own = (self.spec.get("securityContext") or {}).get(name)
        return (self.obj["spec"].get("securityContext") or {}).get(name) if own is None else own

    def limit(self, resource: str) -> str:
        """Return its limit for a resource; empty if it has none, or if the kubelet says that it cannot enforce it."""
        limit = podspec.limit(self.spec, resource)
        warnings = self.facts.warnings(self.obj) if limit else []
        messages = (event.get("message", "") for event in warnings if event.get("reason") == "LimitsNotEnforced")
        return "" if any(resource in message for message in messages) else limit

    def references(self, *, optional: bool = False, with_volumes: bool = False) -> list[podspec.Reference]:
        """Return the ConfigMaps, Secrets and keys of its variables, and perhaps of the volumes that it mounts."""
        volumes = [self.volume(mount) for mount in self.mounts if with_volumes]
        alone = {**self.obj, "spec": {"containers": [self.spec], "volumes": volumes}}
        return list(dict.fromkeys(podspec.references(alone, optional=optional)))

    @cached_property
    def variables(self) -> dict[str, Variable]:
        """Its environment, as far as it is given in place or by ConfigMaps and Secrets that could be read."""
        variables = {}
        for source in self.spec.get("envFrom") or ():
            selector = source.get("secretRef", source.get("configMapRef")) or {}
            ref = Ref("Secret" if "secretRef" in source else "ConfigMap", selector.get("name", ""), self.namespace)
            for key, value in data_of(self.facts.get(ref)).items():
                variables[source.get("prefix", "") + key] = Variable(source.get("prefix", "") + key, value, ref, key)
        for entry in self.spec.get("env") or ():
            origin = entry.get("valueFrom") or {}
            selector = origin.get("secretKeyRef") or origin.get("configMapKeyRef") or {}
            ref = Ref("Secret" if "secretKeyRef" in origin else "ConfigMap", selector.get("name", ""), self.namespace)
            data = data_of(self.facts.get(ref))
            if not selector:
                variables[entry["name"]] = Variable(entry["name"], entry.get("value", ""))
            elif selector["key"] in data:
                variables[entry["name"]] = Variable(entry["name"], data[selector["key"]], ref, selector["key"])
        return variables

    @cached_property
    def credentials(self) -> list[Variable]:
        """The passwords and tokens in its variables, in their URLs, and in the Secrets that it mounts."""
        credentials = []
        for variable in self.variables.values():
            if match := re.search(r"://[^/:@]*:([^/@$]+)@", variable.value):
                credentials.append(variable._replace(value=match[1]))
            elif podspec.CREDENTIAL.search(variable.name) and not re.match(r"/|\w+://|$", variable.value):
                credentials.append(variable)
        for mount in self.mounts:
            ref = Ref("Secret", (self.volume(mount).get("secret") or {}).get("secretName", ""), self.namespace)
            data = data_of(self.facts.get(ref))
            keys = [key for key in data if podspec.CREDENTIAL.search(key) and not key.endswith(".key")]
            credentials += [Variable(f"file {mount['mountPath']}", data[key], ref, key) for key in keys]
        return credentials

    @cached_property
    def outdated(self) -> dict[Ref, tuple[podspec.Reference, str]]:
        """The objects that it reads only at its start and that have changed since, with their use and that time."""
        fixed = {f"volume {mount['name']}" for mount in self.mounts if mount.get("subPath")}
        outdated = {}
        for reference in self.references(with_volumes=True) if self.started else ():
            is_fixed = reference.used_by in fixed or not reference.used_by.startswith("volume")
            if is_fixed and (target := self.facts.get(reference.target)):
                changed = podspec.changed_at(target, f"'f:{reference.key}'" if reference.key else "'f:data'")
                if (podspec.seconds(self.started, changed) or 0) > 1:
                    outdated[reference.target] = (reference, changed)
        return outdated

    def changes_before(self, onset: float) -> list[str]:
        """Return what happened to its configuration and in its namespace shortly before a time, latest first."""
        objects = [self.facts.get(reference.target) for reference in self.references(with_volumes=True)]
        objects += [obj for kind in _NEIGHBOURS for obj in self.facts.all(kind, self.namespace)]
        changes = set()
        for obj in filter(None, objects):
            changed = podspec.changed_at(obj)
            if failure := meta.get_condition(obj, "Failed"):
                changes.add(f"{failure.get('lastTransitionTime')}: {Ref.from_object(obj)} failed")
            elif changed != obj["metadata"].get("creationTimestamp") or obj["kind"] == "NetworkPolicy":
                changes.add(f"{changed}: {Ref.from_object(obj)} was changed")
        start, end = map(meta.format_time, (onset - logs.RECENT_SECONDS, onset + 1))
        return sorted((change for change in changes if start < change < end), reverse=True)[:_MOST_CHANGES]

    @property
    def claims(self) -> list[Object]:
        """The claims that it mounts."""
        volumes = {**self.obj, "spec": {"volumes": list(map(self.volume, self.mounts))}}
        return list(filter(None, map(self.facts.get, podspec.claims(volumes))))

    def volume(self, mount: Object) -> Object:
        """Return the volume of a mount; empty if there is none."""
        return next((each for each in self.obj["spec"].get("volumes") or () if each["name"] == mount.get("name")), {})

    def mount_of(self, path: str) -> Object:
        """Return the innermost mount that holds a path; empty if there is none."""
        mounts = [each for each in self.mounts if path and f"{path}/".startswith(each["mountPath"].rstrip("/") + "/")]
        return max(mounts, key=lambda each: len(each["mountPath"]), default={})

    def config_map(self, mount: Object) -> Ref:
        """Return the ConfigMap behind a mount. Its name is empty if the volume is of another type."""
        return Ref("ConfigMap", (self.volume(mount).get("configMap") or {}).get("name", ""), self.namespace)

    def files(self, mount: Object) -> dict[str, str]:
        """Return the files of a ConfigMap volume by their paths in it. Those of a Secret volume have no text."""
        volume = self.volume(mount)
        source = volume.get("configMap") or volume.get("secret") or {}
        secret = self.facts.get(Ref("Secret", source.get("secretName", ""), self.namespace))
        data = dict.fromkeys(data_of(secret), "") | data_of(self.facts.get(self.config_map(mount)))
        return {item["path"]: data.get(item["key"], "") for item in source.get("items") or ()} or data

    def content(self, path: str) -> str:
        """Return the text of a file that comes from a ConfigMap; empty for any other."""
        mount = self.mount_of(path)
        if not mount:
            return ""
        return self.files(mount).get(mount.get("subPath") or posixpath.relpath(path, mount["mountPath"]), "")

    @cached_property
    def drift(self) -> list[podspec.Change]:
        """How it differs from the template that its pod was made from, by admission or by a resize."""
        owner = self.facts.controller(self.obj, "ReplicaSet", "StatefulSet", "DaemonSet", "Job") or {"spec": {}}
        status = owner.get("status") or {}
        revision = meta.labels(self.obj).get("controller-revision-hash")
        is_rolling = status.get("updatedNumberScheduled", 0) < status.get("desiredNumberScheduled", 0)
        if "template" not in owner["spec"] or status.get("updateRevision", revision) != revision or is_rolling:
            return []
        template = next(
            (each for each in podspec.specs(owner["spec"]["template"]) if each["name"] == self.spec["name"]), {}
        )
        changes = podspec.changes(template, self.spec) if template else []
        return [change for change in changes if change.before or change.field.startswith(("resources.limits", "env"))]

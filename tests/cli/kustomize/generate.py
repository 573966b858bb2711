"""Random kustomizations: bases, components and an overlay, drawn from few names so that they collide and refer."""

import json
import random
from typing import Any

from minik8s.util.formats.yamlwriter import dump

NAMES = ("web", "db", "a-web", "default")
NAMESPACES = ("one", "two", "default")
IMAGES = ("shop", "shop:1", "reg.test:5000/shop:1", "shop@sha256:abc", "shop:1@sha256:abc", "shopping:2", "x/shop")
TEXTS = ("a", "b", "", "1", "true", "yes", "1.10", "<é>&", "two\nlines\n", " x ", "null", "a: b", "2024-01-01")
RBAC = "rbac.authorization.k8s.io"
#: Where each workload kind has its pod.
WORKLOADS = {
    ("v1", "Pod"): (),
    ("v1", "PodTemplate"): ("template",),
    ("v1", "ReplicationController"): ("spec", "template"),
    ("apps/v1", "Deployment"): ("spec", "template"),
    ("apps/v1", "StatefulSet"): ("spec", "template"),
    ("apps/v1", "DaemonSet"): ("spec", "template"),
    ("apps/v1", "ReplicaSet"): ("spec", "template"),
    ("batch/v1", "Job"): ("spec", "template"),
    ("batch/v1", "CronJob"): ("spec", "jobTemplate", "spec", "template"),
    ("example.test/v1", "Rollout"): ("spec", "template"),
    ("example.test/v1", "Deployment"): ("spec", "template"),
}


class Generator:
    def __init__(self, seed: int) -> None:
        self.random = random.Random(seed)
        self.files: dict[str, Any] = {}

    def one(self, *choices: Any) -> Any:
        return self.random.choice(choices)

    def chance(self, share: float) -> bool:
        return self.random.random() < share

    def some(self, share: float = 0.5, /, **fields: Any) -> dict[str, Any]:
        return {key: value for key, value in fields.items() if self.chance(share)}

    def few(self, make: Any, most: int = 2) -> list[Any]:
        return [make() for _ in range(self.random.randint(1, most))]

    def name(self) -> str:
        return self.one(*NAMES)

    def named(self) -> dict[str, str]:
        return {"name": self.name()}

    def pairs(self) -> dict[str, str]:
        return {self.one("app", "env", "x.test/y"): self.one(*TEXTS[:7]) for _ in range(2)}

    def selector(self) -> dict[str, Any]:
        return self.some(0.8, matchLabels=self.pairs())

    def service(self) -> dict[str, str]:
        return self.named() | self.some(0.7, namespace=self.one(*NAMESPACES))

    def port(self, key: str) -> dict[str, Any]:
        return {key: self.one(53, 80)} | self.some(protocol=self.one("TCP", "UDP"), name=self.name())

    def variable(self) -> dict[str, Any]:
        source = {self.one("configMapKeyRef", "secretKeyRef"): self.named()}
        return {"name": self.one("A", "B", "C"), **self.one({"value": self.one(*TEXTS)}, {"valueFrom": source})}

    def container(self) -> dict[str, Any]:
        return {"name": self.one("main", "side")} | self.some(
            image=self.one(*IMAGES),
            args=self.few(self.name),
            env=self.few(self.variable, 3),
            envFrom=[{self.one("configMapRef", "secretRef"): self.named()}],
            ports=self.few(lambda: self.port("containerPort"), 3),
            volumeMounts=self.few(lambda: {"mountPath": self.one("/a", "/b"), **self.named()}),
            resources={"limits": {"cpu": self.one(1, "2", "100m", 0.5)}},
        )

    def volume(self) -> dict[str, Any]:
        return self.named() | self.one(
            {"configMap": self.named()},
            {"secret": {"secretName": self.name()}},
            {"persistentVolumeClaim": {"claimName": self.name()}},
            {"projected": {"sources": [{"configMap": self.named()}, {"secret": self.named()}]}},
        )

    def pod(self) -> dict[str, Any]:
        term = {"labelSelector": self.selector()}
        terms = self.some(
            requiredDuringSchedulingIgnoredDuringExecution=[term],
            preferredDuringSchedulingIgnoredDuringExecution=[{"podAffinityTerm": term}],
        )
        spread = {"topologyKey": self.one("zone", "host"), "whenUnsatisfiable": self.one("Do", "Skip"), **term}
        spec = {"containers": self.few(self.container)} | self.some(
            0.3,
            initContainers=self.few(self.container),
            volumes=self.few(self.volume, 3),
            imagePullSecrets=self.few(self.named),
            serviceAccountName=self.name(),
            serviceAccount=self.name(),
            priorityClassName=self.name(),
            affinity={self.one("podAffinity", "podAntiAffinity"): terms},
            topologySpreadConstraints=[spread],
            tolerations=self.few(lambda: {"key": self.name()}),
        )
        return {"spec": spec} | self.some(metadata=self.some(labels=self.pairs(), creationTimestamp=None))

    def body(self, api_version: str, kind: str) -> dict[str, Any]:
        if (api_version, kind) not in WORKLOADS:
            return self.other_bodies()[api_version, kind]
        body = self.pod()
        for key in reversed(WORKLOADS[api_version, kind]):
            body = {key: body}
        if kind not in ("Pod", "PodTemplate"):
            selector = self.pairs() if kind == "ReplicationController" else self.selector()
            body["spec"] |= self.some(selector=selector, replicas=self.one(1, 2))
        if kind == "StatefulSet":
            claim = {"spec": {"storageClassName": self.name()}}
            body["spec"] |= self.some(serviceName=self.name(), volumeClaimTemplates=[claim])
        return body

    def other_bodies(self) -> dict[tuple[str, str], dict[str, Any]]:
        subjects = self.few(lambda: {"kind": self.one("ServiceAccount", "ServiceAccount", "User"), **self.service()})
        role = {"kind": self.one("Role", "ClusterRole"), **self.named(), **self.some(0.9, apiGroup=RBAC)}
        rules = {"rules": [{"resourceNames": self.few(self.name)}]}
        client = {"clientConfig": {"service": self.service()}}
        hooks = {"webhooks": [{**self.named(), **client}]}
        backend = {"service": self.named()}
        ingress = {"tls": [{"secretName": self.name()}], "ingressClassName": self.name(), "defaultBackend": backend}
        ingress["rules"] = [{"http": {"paths": [{"backend": backend}]}}]
        peers = [{"podSelector": self.selector()}, {"namespaceSelector": self.selector()}]
        policy = {"podSelector": self.selector(), "ingress": [{"from": peers}], "egress": [{"to": peers}]}
        ports = {"ports": self.few(lambda: self.port("port"), 3)}
        target = {"kind": "Deployment", **self.named()}
        return {
            ("v1", "ConfigMap"): {"data": {"serviceName": self.name(), "A": self.one(*TEXTS)}},
            ("v1", "Secret"): {"stringData": {"A": self.one(*TEXTS)}},
            ("v1", "Service"): {"spec": ports | self.some(selector=self.pairs())},
            ("v1", "ServiceAccount"): self.some(imagePullSecrets=[self.named()], secrets=[self.named()]),
            ("v1", "Namespace"): {},
            ("v1", "PersistentVolume"): {"spec": {"storageClassName": self.name()}},
            ("v1", "PersistentVolumeClaim"): {"spec": {"volumeName": self.name(), "storageClassName": self.name()}},
            (f"{RBAC}/v1", "Role"): rules,
            (f"{RBAC}/v1", "ClusterRole"): rules,
            (f"{RBAC}/v1", "RoleBinding"): {"subjects": subjects, "roleRef": role},
            (f"{RBAC}/v1", "ClusterRoleBinding"): {"subjects": subjects, "roleRef": role},
            ("admissionregistration.k8s.io/v1", "MutatingWebhookConfiguration"): hooks,
            ("admissionregistration.k8s.io/v1", "ValidatingWebhookConfiguration"): hooks,
            ("admissionregistration.k8s.io/v1", "ValidatingAdmissionPolicy"): {},
            ("admissionregistration.k8s.io/v1", "ValidatingAdmissionPolicyBinding"): {"spec": {"policyName": "web"}},
            ("apiextensions.k8s.io/v1", "CustomResourceDefinition"): {"spec": {"conversion": {"webhook": client}}},
            ("apiregistration.k8s.io/v1", "APIService"): {"spec": self.some(service=self.service())},
            ("autoscaling/v2", "HorizontalPodAutoscaler"): {"spec": {"scaleTargetRef": target}},
            ("networking.k8s.io/v1", "Ingress"): {"spec": ingress},
            ("networking.k8s.io/v1", "IngressClass"): {},
            ("networking.k8s.io/v1", "NetworkPolicy"): {"spec": policy},
            ("policy/v1", "PodDisruptionBudget"): {"spec": {"selector": self.selector()}},
            ("scheduling.k8s.io/v1", "PriorityClass"): {},
            ("storage.k8s.io/v1", "StorageClass"): {"parameters": {"secretName": self.name()}},
            ("example.test/v1", "Thing"): {"spec": {"secretName": self.name(), "selector": self.selector()}},
        }

    def metadata(self) -> dict[str, Any]:
        return self.some(0.3, labels=self.pairs(), annotations=self.pairs(), finalizers=self.few(self.name))

    def objects(self, taken: list[dict[str, Any]]) -> list[dict[str, Any]]:
        kinds = [*WORKLOADS, *self.other_bodies(), *[("v1", "ServiceAccount"), ("apps/v1", "Deployment")] * 3]
        found: list[dict[str, Any]] = []
        for api_version, kind in self.few(lambda: self.one(*kinds), 12):
            metadata = self.named() | self.metadata() | self.some(0.3, namespace=self.one(*NAMESPACES))
            if self.chance(0.03):
                metadata["annotations"] = {"config.kubernetes.io/local-config": self.one("true", "false")}
            same = [obj for obj in taken + found if obj["kind"] == kind]
            clashes = any(kind == "Namespace" or obj["metadata"]["name"] == metadata["name"] for obj in same)
            if not clashes or self.chance(0.1):
                body = self.body(api_version, kind)
                found.append({**body, "apiVersion": api_version, "kind": kind, "metadata": metadata})
        return found

    def with_directives(self, value: Any, key: str = "") -> Any:
        """Turn an object body into a random strategic merge patch, with omitted fields, nulls and ``$patch``
        directives.
        """
        if isinstance(value, list):
            extra = [{"$patch": "replace"}] if key in ("env", "volumes", "ports") and self.chance(0.05) else []
            return [self.with_directives(item) for item in value] + extra
        if not isinstance(value, dict):
            return value
        keys = ("name", "port", "containerPort", "protocol", "mountPath", "topologyKey", "whenUnsatisfiable", "kind")
        kept = {k: self.with_directives(v, k) for k, v in value.items() if k in keys or self.chance(0.8)}
        kept |= {k: None for k in kept if k not in (*keys, "volumes") and self.chance(0.04)}
        return kept | self.some(0.05, **{"$patch": self.one("delete", "replace", "merge")})

    def strategic(self, obj: dict[str, Any]) -> dict[str, Any]:
        metadata = {key: value for key, value in obj["metadata"].items() if key in ("name", "namespace")}
        patch = self.with_directives(self.body(obj["apiVersion"], obj["kind"]))
        metadata |= self.with_directives(self.metadata())
        metadata.pop("$patch", None)
        return {**patch, "apiVersion": obj["apiVersion"], "kind": obj["kind"], "metadata": metadata}

    def target(self, obj: dict[str, Any]) -> dict[str, str]:
        name = self.one(obj["metadata"]["name"], ".*", "web|db")
        return {"kind": obj["kind"], "name": name} | self.some(
            0.1, version="v1", namespace=self.one("one", "default", "t.*"), labelSelector=self.one("app", "env!=a")
        )

    def operations(self) -> str:
        operations = self.few(
            lambda: self.one(
                {"op": "replace", "path": "/metadata/name", "value": self.one("other", "web")},
                {"op": "add", "path": "/metadata/labels", "value": self.pairs()},
                {"op": "add", "path": "/metadata/annotations", "value": {"n": self.one(1, 12345678, True, "a")}},
                {"op": "replace", "path": "/extra", "value": self.one(*TEXTS, 1.5, 3000000, [1], None)},
                {"op": "copy", "from": self.one("/metadata/name", "/absent"), "path": "/copied"},
                {"op": "test", "path": "/absent", "value": None},
            )
        )
        return self.one(json.dumps, dump)(operations)

    def patch(self, objects: list[dict[str, Any]]) -> dict[str, Any]:
        obj = self.one(*objects)
        if self.chance(0.3):
            return {"patch": self.operations(), "target": self.target(obj)}
        patch = self.strategic(obj)
        if self.chance(0.5):
            return {"patch": dump(patch)}
        patch["metadata"]["name"] = self.one("renamed", "any")
        return {"patch": dump(patch), "target": self.target(obj), "options": self.some(0.2, allowNameChange=True)}

    def options(self) -> dict[str, Any]:
        return self.some(
            0.25, labels=self.pairs(), annotations=self.pairs(), immutable=True, disableNameSuffixHash=True
        )

    def generator(self, folder: str, kind: str, known: list[dict[str, Any]]) -> dict[str, Any]:
        self.files[f"{folder}/a.env"] = self.one("\ufeff", "") + self.one("E=1\r\n # no\r\nF\r\n", ' G="a b" \n\nH==')
        self.files[f"{folder}/file.txt"] = self.one(b"x" * 52, b"text\n" * 30, b"\xff\x00" * 40, b"")
        literals = [f"{key}={self.one(*TEXTS, chr(34) + 'q' + chr(34))}" for key in self.one("A", "AB", "C")]
        entry = self.named() | self.some(
            literals=literals, envs=["a.env"], files=[self.one("file.txt", "k=file.txt")], options=self.options()
        )
        if kind == "Secret":
            entry |= self.some(0.2, type="kubernetes.io/tls")
        for obj in known:
            if obj["kind"] == kind and obj["metadata"]["name"] == entry["name"]:
                entry |= {key: obj["metadata"][key] for key in ("namespace",) if key in obj["metadata"]}
                return entry | {"behavior": self.one("merge", "merge", "replace")}
        identity = {"name": entry["name"]} | self.some(0.2, namespace=self.one(*NAMESPACES))
        known.append({"apiVersion": "v1", "kind": kind, "metadata": identity})
        return entry | identity

    def image(self) -> dict[str, str]:
        name = self.one("shop", "shop:1", ".*shop", "reg.test:5000/shop", "shop.*")
        return {"name": name} | self.some(0.4, newName="other", newTag="2", digest="sha256:def", tagSuffix="-x")

    def replacement(self, objects: list[dict[str, Any]]) -> dict[str, Any]:
        source, target = ({"kind": o["kind"], "name": o["metadata"]["name"]} for o in self.random.choices(objects, k=2))
        source |= self.some(0.3, fieldPath=".metadata.name", options={"delimiter": "-"})
        path = self.one("metadata.annotations.[x.test/y]", "metadata.labels.app", "extras.0", "list.[name=a].value")
        options = {"create": True} | self.some(delimiter="/", index=self.one(-1, 0, 1, 5))
        entry = {"select": self.one(target, {"kind": target["kind"]}, {}), "fieldPaths": [path], "options": options}
        return {"source": source, "targets": [entry | self.some(0.3, reject=[self.named(), {"labelSelector": "env"}])]}

    def kustomization(self, folder: str, bases: list[str], known: list[dict[str, Any]]) -> dict[str, Any]:
        """Write one folder. ``known`` has the objects of its bases, and receives its own."""
        own = self.objects(known)
        known += own
        self.files[f"{folder}/all.yaml"] = tuple(own)
        objects = known or [{"apiVersion": "v1", "kind": "Secret", "metadata": self.named()}]
        label = {"pairs": self.pairs()} | self.some(includeSelectors=True, includeTemplates=True)
        label |= self.some(0.2, fields=[{"kind": "Thing", "path": "spec/podLabels", "create": self.chance(0.7)}])
        scalable = [o for o in objects if o["kind"] in ("Deployment", "StatefulSet", "ReplicaSet")]
        legacy = {"target": self.target(self.one(*objects)), "patch": self.operations()}
        made = {"resources": [*bases, "all.yaml"]} | self.some(
            0.4,
            namespace=self.one(*NAMESPACES),
            namePrefix=self.one("a-", "b-"),
            labels=[label],
            images=self.few(self.image),
            patches=self.few(lambda: self.patch(objects), 3),
        )
        made |= self.some(
            0.15,
            nameSuffix=self.one("-x", "-y"),
            commonLabels=self.pairs(),
            commonAnnotations=self.pairs(),
            generatorOptions=self.options(),
            replicas=[{"name": obj["metadata"]["name"], "count": self.one(0, 5)} for obj in scalable[:2]],
            patchesStrategicMerge=[dump(self.strategic(self.one(*objects)))],
            patchesJson6902=[legacy],
            replacements=[self.replacement(objects)],
            configurations=["config.yaml"],
            sortOptions={"order": self.one("fifo", "legacy")},
        )
        self.files[f"{folder}/config.yaml"] = self.some(
            nameReference=[{"kind": "Secret", "fieldSpecs": [{"kind": "Thing", "path": "spec/secretName"}]}],
            namespace=[{"kind": "Thing", "path": "spec/in/namespace", "create": True}],
            commonLabels=[{"kind": "Rollout", "path": "spec/template/metadata/labels", "create": True}],
            replicas=[{"kind": "Rollout", "path": "spec/replicas", "create": True}],
        )
        for field, kind in (("configMapGenerator", "ConfigMap"), ("secretGenerator", "Secret")):
            if self.chance(0.5):
                made[field] = [self.generator(folder, kind, known) for _ in range(self.one(1, 2))]
        self.files[f"{folder}/kustomization.yaml"] = made
        return made


def generate(seed: int) -> dict[str, Any]:
    """Generate the files of one random kustomization. The directory to build is ``overlay``."""
    generator = Generator(seed)
    known: list[dict[str, Any]] = []
    bases = ["one", "two"][: generator.one(0, 1, 1, 2)]
    for base in bases:
        own: list[dict[str, Any]] = []
        generator.kustomization(base, [], own)
        known += own
    overlay = generator.kustomization("overlay", [f"../{base}" for base in bases], known)
    if generator.chance(0.2):
        generator.kustomization("component", [], known)["kind"] = "Component"
        overlay["components"] = ["../component"]
    return generator.files


def damaged(seed: int) -> dict[str, Any]:
    """Generate a random kustomization in which a few values are missing or have the wrong type."""
    files, source = generate(seed), random.Random(seed)
    files = {name: c if isinstance(c, bytes | str) else json.loads(json.dumps(c)) for name, c in files.items()}
    places: list[tuple[Any, Any]] = []

    def collect(value: Any) -> None:
        for key in value if isinstance(value, dict) else range(len(value)) if isinstance(value, list) else ():
            places.append((value, key))
            collect(value[key])

    for content in files.values():
        collect(content)
    for parent, key in source.sample(places, min(len(places), source.randint(1, 3))):
        parent[key] = source.choice([None, None, "", "x", "(", 1, 1.5, True, [], {}, [None], [[]], ["x"], {"x": None}])
    return {name: tuple(content) if isinstance(content, list) else content for name, content in files.items()}

"""Generates scripts for the kubelets, and builds their pods. :mod:`.kubelet` plays them.

A script first declares one pod (``pod`` and ``container`` steps), then makes things happen to it. Each container
reports what it sees into a hostPath directory, ``/ctl``, and runs until it reads an exit code from a FIFO there.
"""

from random import Random

from tests.comparisons.comparison import Script, Step

DECLARATIONS = ("pod", "container")
DATA = {"plain": "value", "with-dash": "two\nlines", "REF": "$(HOSTNAME)", "1st": ""}

#: A container's program. ``$0`` is its name, and the other arguments only show how references were expanded.
_PROGRAM = r"""
exec 3<>/ctl/$0.fifo
note() { echo "$*" >> /ctl/$0.trace; }
alive() { case $0 in sidecar*) cd /ctl; echo "while" *.alive;; esac; }
trap 'note TERM `alive`; rm /ctl/$0.alive; exit $ON_TERM' TERM
note start
{
  echo "arguments: $*"; echo "id: `id -u` `id -g` `id -G`"; echo "cwd: $PWD umask: `umask`"; uname -n
  env -0 | tr '\n\0' '~\n' | sort
  grep -E '^(Cap|NoNewPrivs|Seccomp:)' /proc/self/status
  cut -d' ' -f5,6 /proc/self/mountinfo | cut -d, -f1 | grep -vE '^/(usr|sys/fs/cgroup/)' | sort
  grep -v '^#' /etc/hosts; grep -v options /etc/resolv.conf; grep options /etc/resolv.conf | tr ' ' '\n' | sort
  cat /proc/sys/net/ipv4/ip_local_port_range
  cat /proc/self/oom_score_adj; grep 'open files' /proc/self/limits
  cd /sys/fs/cgroup; grep -s . memory/memory.limit_in_bytes cpu/cpu.shares cpu/cpu.cfs_quota_us memory.max cpu.max cpu.weight
  find -L /v /var/run/secrets -name '..*' -prune -o -printf '%p %y %m %U:%G\n' | sort
  find -L /v -name '..*' -prune -o -type f -exec grep -sH '' {} + | sort
  stat -f -c '%n %T' /v/*; stat -c '%n %a %u:%g' /dev/termination-log /etc/hosts
} > /ctl/$0.new 2>&1
mv /ctl/$0.new /ctl/$0.seen; touch /ctl/$0.alive
echo "log of $0"
read code <&3
rm /ctl/$0.alive
[ $code = 1 ] || echo "exit $code" > /dev/termination-log
exit $code
"""
_ITEMS = [{"key": "plain", "path": "deep/er/file", "mode": 0o440}, {"key": "with-dash", "path": "second"}]
_FIELDS = [
    {"path": "labels", "fieldRef": {"fieldPath": "metadata.labels"}},
    {"path": "name", "fieldRef": {"fieldPath": "metadata.name"}, "mode": 0o400},
]
_VOLUMES = {
    "empty": {"emptyDir": {}},
    "memory": {"emptyDir": {"medium": "Memory", "sizeLimit": "8Mi"}},
    "config": {"configMap": {"name": "data"}},
    "items": {"configMap": {"name": "data", "items": _ITEMS, "defaultMode": 0o600}},
    "secret": {"secret": {"secretName": "data", "defaultMode": 0o400}},
    "optional": {"secret": {"secretName": "missing", "optional": True}},
    "downward": {"downwardAPI": {"items": _FIELDS}},
    "projected": {"projected": {"sources": [{"secret": {"name": "data", "items": _ITEMS}}, {"downwardAPI": {"items": _FIELDS}}]}},
}  # fmt: skip
_SUB_PATHS = {"empty": "a/b", "memory": "a", "config": "plain", "items": "deep", "secret": "plain", "downward": "name"}
_POD_FIELDS = ["metadata.name", "metadata.uid", "metadata.labels['app']", "spec.nodeName", "spec.serviceAccountName"]
_POD_FIELDS += ["status.podIP", "status.podIPs", "status.hostIP", "metadata.annotations['none']"]


def _some(random: Random, chance: float, **fields):
    return {name: value for name, value in fields.items() if random.random() < chance}


def _environment(random: Random):
    def variable():
        resource = random.choice(["limits.cpu", "requests.cpu", "limits.memory", "requests.memory"])
        divisor = random.choice(["1", "1m" if "cpu" in resource else "1Mi"])
        key = {"name": "data", "key": random.choice([*DATA, "missing"]), "optional": True}
        return random.choice(
            [
                {"value": random.choice(["x", "", "$(A)-$(B)", "$$(A)", "$(NONE) $(A", "$(KUBERNETES_SERVICE_PORT)"])},
                {"value": "$(C)$(plain)$(P_REF)"},
                {"valueFrom": {"fieldRef": {"fieldPath": random.choice(_POD_FIELDS)}}},
                {"valueFrom": {"resourceFieldRef": {"resource": resource, "divisor": divisor}}},
                {"valueFrom": {random.choice(["configMapKeyRef", "secretKeyRef"]): key}},
            ]
        )

    return [
        {"name": random.choice(["A", "B", "C", "plain", "HOME"]), **variable()} for _ in range(random.randint(1, 4))
    ]


def _mounts(random: Random):
    mounts = []
    for name in random.sample(sorted(_VOLUMES), random.randint(1, 3)):
        mount = {"name": name, "mountPath": f"/v/{name}", **_some(random, 0.3, readOnly=True)}
        mounts.append(mount | (_some(random, 0.3, subPath=_SUB_PATHS[name]) if name in _SUB_PATHS else {}))
    return mounts


def _identity(random: Random):
    profile = {"type": random.choice(["RuntimeDefault", "Unconfined"])}
    fields = _some(random, 0.35, runAsUser=random.choice([0, 33, 1234]), runAsGroup=77, seccompProfile=profile)
    return fields | _some(random, 0.06, runAsNonRoot=True)


def _container(random: Random, role: str, number: int) -> Step:
    capabilities = random.choice([{"drop": ["ALL"]}, {"add": ["NET_ADMIN"], "drop": ["CHOWN"]}])
    context = _some(random, 0.3, capabilities=capabilities, allowPrivilegeEscalation=False, readOnlyRootFilesystem=True)
    sizes = {"cpu": random.choice(["250m", "300m"]), "memory": random.choice(["64Mi", "100M"])}
    requests = {"cpu": "10m", "memory": "16Mi"}
    source = {random.choice(["configMapRef", "secretRef"]): {"name": "data"}, **_some(random, 0.5, prefix="P_")}
    step = {"do": "container", "name": f"{role}{number}"}
    step |= _some(random, 0.6, env=_environment(random), volumeMounts=_mounts(random))
    step |= _some(
        random,
        0.35,
        securityContext=_identity(random) | context,
        resources=random.choice([{"limits": sizes, "requests": requests}, {"requests": requests}]),
        envFrom=[source],
        args=["$(A)", "$$(B)", "$(plain)"],
        workingDir=random.choice(["/tmp", "/made/here"]),
        terminationMessagePolicy="FallbackToLogsOnError",
        onTerm=143,
    )
    if role != "init":
        step |= _some(random, 0.25, readiness=True, liveness=True, startup=True, preStop=True, postStart=True)
    return step


def _pod(random: Random) -> Step:
    context = _identity(random) | _some(random, 0.4, fsGroup=2000, supplementalGroups=[5, 3000])
    if "runAsUser" not in context:
        context.pop("runAsGroup", None)  # containerd 1.6 refuses such a sandbox, which upstream asks for
    context |= _some(random, 0.2, sysctls=[{"name": "net.ipv4.ip_local_port_range", "value": "2000 3000"}])
    dns = {"searches": ["example.test"], "options": [{"name": "ndots", "value": "2"}, {"name": "edns0"}]}
    return {
        "do": "pod",
        "restartPolicy": random.choice(["Always", "OnFailure", "Never"]),
        **_some(random, 0.5, securityContext=context),
        **_some(
            random,
            0.2,
            hostname="custom",
            subdomain="sub",
            setHostnameAsFQDN=True,
            hostAliases=[{"ip": "192.0.2.1", "hostnames": ["one.test", "two.test"]}],
            dnsConfig=dns,
            enableServiceLinks=False,
            automountServiceAccountToken=False,
            shareProcessNamespace=True,
            readinessGates=[{"conditionType": "example.com/gate"}],
        ),
    }


def generate(random: Random) -> Script:
    roles = [random.choice(["init", "sidecar"]) for _ in range(random.choice([0, 1, 1, 2]))]
    roles += ["app"] * random.choice([1, 1, 2])
    containers = [_container(random, role, number) for number, role in enumerate(roles)]
    script = [_pod(random), *containers]
    for container in containers:  # what it takes to get through the start
        name = container["name"]
        if name.startswith("init"):
            script += [{"do": "exit", "name": name, "code": code} for code in random.choice([[0], [0], [0], [3, 0]])]
        elif "startup" in container:
            script.append({"do": "startup", "name": name})
    for _ in range(random.randint(1, 3)):
        container = random.choice([each for each in containers if not each["name"].startswith("init")])
        exits = {"do": "exit", "code": random.choice([0, 0, 1, 3])}
        probes = [{"do": probe} for probe in ("readiness", "liveness") if probe in container]
        script.append(random.choice([exits, *probes, *probes]) | {"name": container["name"]})
    return [*script, {"do": "delete"}]


def _container_spec(step: Step):
    name = step["name"]

    def shell(line):
        return {"exec": {"command": ["sh", "-c", line]}}

    probes = {
        "readiness": (f"test ! -e /ctl/{name}.readiness", 1),
        "liveness": (f"! rm /ctl/{name}.liveness", 1),  # it fails once
        "startup": (f"test -e /ctl/{name}.startup", 1000),
    }
    hooks = {
        "postStart": f"until test -e /ctl/{name}.alive; do sleep 0.2; done; echo postStart >> /ctl/{name}.trace",
        "preStop": f"echo preStop >> /ctl/{name}.trace",
    }
    spec = {field: value for field, value in step.items() if field not in ("do", "onTerm", *probes, *hooks)}
    spec |= {"image": "mk8s.local/host", "imagePullPolicy": "IfNotPresent", "command": ["sh", "-c", _PROGRAM, name]}
    spec["env"] = [*step.get("env", ()), {"name": "ON_TERM", "value": str(step.get("onTerm", 0))}]
    spec["volumeMounts"] = [*step.get("volumeMounts", ()), {"name": "ctl", "mountPath": "/ctl"}]
    spec["lifecycle"] = {hook: shell(line) for hook, line in hooks.items() if hook in step} or None
    for probe, (line, failures) in probes.items():
        if probe in step:
            spec[f"{probe}Probe"] = shell(line) | {
                "periodSeconds": 2,
                "timeoutSeconds": 60,
                "failureThreshold": failures,
            }
    return spec | ({"restartPolicy": "Always"} if name.startswith("sidecar") else {})


def pod_spec(script: Script, control_directory: str):
    """Return the spec of the pod that a script declares."""
    spec = {field: value for step in script if step["do"] == "pod" for field, value in step.items() if field != "do"}
    containers = [_container_spec(step) for step in script if step["do"] == "container"]
    mounted = sorted({mount["name"] for each in containers for mount in each["volumeMounts"]} - {"ctl"})
    volumes = [{"name": name, **_VOLUMES[name]} for name in mounted]
    return spec | {
        "initContainers": [each for each in containers if not each["name"].startswith("app")],
        "containers": [each for each in containers if each["name"].startswith("app")]
        or [_container_spec({"name": "app"})],
        "volumes": [*volumes, {"name": "ctl", "hostPath": {"path": control_directory}}],
    }

"""Runs the same commands with ``mk8s`` and the real kubectl, and expects identical exit codes, stdout and stderr."""

import re
import shlex
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from tests.cli.conftest import HAS_KUBECTL_1_33, KUBECTL, MK8S, NEEDS_KNOWN_KUBECTL, Commands
from tests.cli.tables import without_ages

pytestmark = pytest.mark.binary("kubectl")

#: Command lines that must fail.
REFUSED = """
    gte | --bogus | get | get nonsense | get pods absent | get pods a b | get pods -o nonsense | get pods --bogus | get -n
    get pods -Z | get pods -o jsonpath={ | get pods -o go-template={{ | get pods -o custom-columns=A | describe pods absent
    create | create nonsense | create deployment | create deployment a | create deployment a b --image=c | create configmap
    create configmap a --from-literal=b | create secret tls a | create service clusterip a | create role a --verb=get
    create ingress a | create job a | create rolebinding a | create namespace a --dry-run=b
    delete | delete pods | delete pods absent other | apply | apply -f /absent.yaml | replace | expose | expose pod absent
    run | run a | run a --image=b --restart=c | run a --image=b --rm | run a --image=b --env=c | run --image=a
    label | label pods | label pods absent a=b | annotate pods absent | patch pod absent | patch pod absent -p {}
    patch pod absent -p {} --type=no | scale deployment a | scale deploy a --replicas=b
    autoscale deployment a | taint | taint node a | taint node absent a=b:NoSchedule | taint node a b=c:No
    set image | set image deploy/absent a=b | set resources deploy/absent | rollout status | rollout undo deployment/absent
    rollout nonsense | wait pod/a | wait pod/a --for=b | cordon | cordon absent | drain absent | logs | logs absent
    logs a b c | exec | exec a | exec absent -- ls | exec a ls | cp | cp a b | port-forward a | port-forward pod/absent 80
    explain | explain nonsense | explain pods.nonsense | auth can-i | certificate approve | certificate deny absent
    completion | completion cmd | config use-context absent | config set-context | api-resources -o no | version -o no
    debug | kustomize /absent | apply web.yaml | delete a/b/web.yaml | run a --image=Nginx | get deployments.app | get nodes/a b/
    create secret a | config view --merge=false | apply -f /absent/*.yaml | set image --local deploy/a b=c
    label --local pods a b=c | apply --prune -f /absent | auth reconcile | explain pods --output=a | apply view-last-applied
"""

#: Run in order, in one namespace per program. ``pairs`` compares the writing commands with kubectl 1.36.
WRITTEN = """
    create configmap settings --from-literal=a=b
    create deployment web --image=nginx:1.27 --replicas=2 --port=80
    create job once --image=busybox -- echo hi
    create cronjob often --image=busybox --schedule='* * * * *' -- echo hi
    create role reader --verb=get,list --resource=pods,deployments.apps
    create rolebinding readers --role=reader --user=joe --serviceaccount=default:robot
    create poddisruptionbudget most --selector=app=web --min-available=50%
    create quota small --hard=pods=50
    create ingress shop --rule=shop.local/*=web:80,tls=cert --class=nginx
    create configmap settings
    create deployment web --image=x --dry-run=client -o yaml
    create cronjob often --image=busybox --schedule='* * * * *' --dry-run=client -o json -- echo hi
    create ingress shop --rule=shop.local/*=web:80,tls=cert --class=nginx --dry-run=client -o json
    create service nodeport web --tcp=80:http --node-port=30001 --dry-run=client -o json
    create role reader --verb=get,list --resource=pods,deployments.apps --dry-run=client -o json
    run alone --image=nginx --port=80 --env=A=b --labels=app=alone
    run alone --image=nginx --restart=Never --dry-run=client -o json -- sleep 5
    expose deployment web --port=80 --target-port=http
    expose pod alone --port=81 --dry-run=client -o json
    patch configmap settings -p {"data":{"a":"c"}}
    patch configmap settings -p {"data":{"a":"c"}}
    patch configmap settings --type=json -p [{"op":"remove","path":"/data/a"}]
    set image deployment/web nginx=nginx:1.28
    set image deployment/web nginx=nginx:1.28
    set image deployment/web other=nginx
    set env deployment/web MODE=prod DEBUG=1
    set env deployment/web DEBUG-
    set env deployment/web --list
    get deployment web -o jsonpath={.spec.template.spec}
    get ingress,pdb,quota,hpa,cronjob -o name
    rollout status service/web
    auth can-i create pods
    auth can-i create pods --as=joe
    auth whoami --as=joe --as-group=one --as-group=two --as-uid=7
"""


def as_in_1_36(printed: str) -> str:
    """Remove the null timestamps that kubectl prints up to version 1.33."""
    printed = re.sub(r'\{\s+"creationTimestamp": null\s+\}', "{}", printed)
    return re.sub(r',\s+"creationTimestamp": null| +creationTimestamp: null\n', "", printed)


@pytest.fixture(scope="module")
def namespaces(commands: Commands) -> tuple[str, str]:
    for name in ("ours", "them"):
        commands.kubectl("create", "namespace", name)
    return ("ours", "them")


def test_invalid_commands_fail_with_kubectls_messages(commands: Commands) -> None:
    lines = [text.strip() for line in REFUSED.strip().splitlines() for text in line.split("|")]

    def both(line: str) -> tuple[tuple[int, str, str], tuple[int, str, str]]:
        words = line.split()
        return commands.outcome(MK8S, *words), commands.outcome([KUBECTL], *words)

    with ThreadPoolExecutor(2) as pool:
        for line, (ours, theirs) in zip(lines, pool.map(both, lines), strict=True):
            assert ours == theirs, line


@NEEDS_KNOWN_KUBECTL
def test_write_commands_print_kubectls_messages(commands: Commands, namespaces: tuple[str, str]) -> None:
    lines = [shlex.split(line) if "{" not in line else line.split() for line in WRITTEN.strip().splitlines()]

    def all_of(program: list[str], namespace: str) -> list[tuple[int, str, str]]:
        return [commands.outcome(program, "-n", namespace, *words) for words in lines]

    with ThreadPoolExecutor(2) as pool:
        running = pool.submit(all_of, MK8S, namespaces[0]), pool.submit(all_of, [KUBECTL], namespaces[1])
        ours, theirs = (future.result() for future in running)
    for words, mine, other in zip(lines, ours, theirs, strict=True):
        expected = [as_in_1_36(without_ages(str(part))).replace("them", "ours") for part in other]
        assert [without_ages(str(part)) for part in mine] == expected, words


#: As above, after each other, with ``{name}`` for a file of :data:`FILES`.
FROM_FILES = """
create -f {times} --dry-run=client -o yaml
    apply -f {two}
    apply view-last-applied configmap one
    apply view-last-applied configmap two -o json
    apply -f {one} --prune
    apply -f {one} --prune -l app=x --prune-allowlist=v1/ConfigMap
    apply -f {one} --prune -l app=x --prune-allowlist=core/v1/ConfigMap
    apply set-last-applied -f {one}
    apply set-last-applied -f {two}
    create configmap three
    apply set-last-applied -f {three}
    apply set-last-applied -f {three} --create-annotation
    get configmap three -o jsonpath={.metadata.annotations}
    label --local -f {three} a=b -o yaml
    label --local configmap three a=b
    set image --local -f {web} c=new -o name
    patch --local -f {web} -p {"spec":{"replicas":3}} -o yaml
    patch --local -f {web} --type=json -p [{"op":"replace","path":"/spec/replicas","value":3}] -o yaml
    create configmap hashed --from-literal=a=b --append-hash
    create secret generic hashed --from-literal=a=b --append-hash
    get configmap three --server-print=false -o name
    set env --local -f {web} A=b -o name
    wait configmap/three --for=jsonpath={.data.a}=b --timeout=0
    auth reconcile -f {roles} --dry-run=client
    auth reconcile -f {roles}
    auth reconcile -f {roles}
    auth reconcile -f {fewer}
    auth reconcile -f {fewer} --remove-extra-permissions --remove-extra-subjects
    get role,rolebinding -o jsonpath={.items[*].rules}{.items[*].subjects}
"""
if not HAS_KUBECTL_1_33:  # Debian's build refuses to replace a missing field, which upstream's builds allow
    FROM_FILES = FROM_FILES.replace('"op":"replace"', '"op":"add"')
_CONFIG_MAP = "{apiVersion: v1, kind: ConfigMap, metadata: {name: %s, labels: {app: x}}, data: {a: '<%s>'}}\n"
_ROLES = """
{apiVersion: rbac.authorization.k8s.io/v1, kind: Role, metadata: {name: r, namespace: NAMESPACE}, rules: [%s]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: r, namespace: NAMESPACE}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: r}
subjects: [{kind: User, apiGroup: rbac.authorization.k8s.io, name: %s}]
"""
FILES = {
    "one": _CONFIG_MAP % ("one", "b"),
    "two": _CONFIG_MAP % ("one", "a") + "---\n" + _CONFIG_MAP % ("two", "a"),
    "three": _CONFIG_MAP % ("three", "c"),
    "web": """
{apiVersion: apps/v1, kind: Deployment, metadata: {name: web}, spec: {template: {spec: {containers: [{name: c, image: x}]}}}}
""",
    "roles": _ROLES % ("{apiGroups: ['', apps], resources: [pods, deployments], verbs: [get, list]}", "joe"),
    "times": """
apiVersion: v1
kind: ConfigMap
metadata: {name: times}
data: {open: 12:30, since: 2024-01-01, at: 2024-01-01T10:00:00Z, size: "1e3", old: "0o7"}
""",
    "fewer": _ROLES % ("{apiGroups: [''], resources: [pods, services], verbs: [get, watch]}", "jane"),
}


#: Manifests with typical beginners' mistakes.
WRONG = {
    "crlf": "apiVersion: v1\r\nkind: ConfigMap\r\nmetadata:\r\n  name: crlf\r\n",
    "mark": "\ufeffapiVersion: v1\nkind: ConfigMap\nmetadata: {name: mark}\n",
    "tab": "apiVersion: v1\nkind: ConfigMap\nmetadata:\n\tname: tab\n",
    "text": "hello\n",
    "list": "- a\n- b\n",
    "nothing": "",
    "comment": "# to do\n---\n",
    "json": '{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "json"},}',
    "no-kind": "apiVersion: v1\nmetadata: {name: a}\n",
    "no-version": "kind: Pod\nmetadata: {name: a}\n",
    "no-name": "apiVersion: v1\nkind: ConfigMap\n",
    "bad-name": "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: My_Config}\n",
    "plural": "apiVersion: v1\nkind: Pods\nmetadata: {name: a}\n",
    "old": "apiVersion: extensions/v1beta1\nkind: Deployment\nmetadata: {name: a}\n",
    "misspelt": "apiVersion: v1\nkind: Pod\nmetadata: {name: a}\nspec: {containers: [{name: c, imagee: x}]}\n",
    "number": "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\ndata: {a: 1}\n",
    "elsewhere": "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a, namespace: elsewhere}\n",
}


@NEEDS_KNOWN_KUBECTL
def test_invalid_manifests_fail_with_kubectls_messages(
    commands: Commands, namespaces: tuple[str, str], tmp_path: Path
) -> None:
    for name, text in WRONG.items():
        (tmp_path / f"{name}.yaml").write_bytes(text.encode())

    def both(name: str) -> tuple[tuple[int, str, str], tuple[int, str, str]]:
        words = ("apply", "-f", str(tmp_path / f"{name}.yaml"))
        ours, theirs = (
            commands.outcome(p, "-n", n, *words) for p, n in zip((MK8S, [KUBECTL]), namespaces, strict=True)
        )
        return ours, (theirs[0], theirs[1], theirs[2].replace("them", "ours"))

    with ThreadPoolExecutor(2) as pool:
        for name, (ours, theirs) in zip(WRONG, pool.map(both, WRONG), strict=True):
            is_read_since_1_33 = name == "json" and not HAS_KUBECTL_1_33
            ours = (*ours[:2], ours[2].replace(" (indent with spaces, not tabs)", ""))  # our own hint
            assert ours == ((0, "configmap/json created\n", "") if is_read_since_1_33 else theirs), name


@NEEDS_KNOWN_KUBECTL
def test_apply_prune_and_reconcile_match_kubectl(
    commands: Commands, namespaces: tuple[str, str], tmp_path: Path
) -> None:
    def all_of(program: list[str], namespace: str) -> list[tuple[int, str, str]]:
        for name, text in FILES.items():
            # Before 1.33, kubectl reads a file that starts with a brace as JSON.
            (tmp_path / f"{name}.{namespace}").write_text("---\n" + text.replace("NAMESPACE", namespace))
        found = []
        for line in FROM_FILES.strip().splitlines():
            for name in FILES:
                line = line.replace(f"{{{name}}}", str(tmp_path / f"{name}.{namespace}"))
            found.append(commands.outcome(program, "-n", namespace, *line.split()))
        return found

    with ThreadPoolExecutor(2) as pool:
        running = pool.submit(all_of, MK8S, namespaces[0]), pool.submit(all_of, [KUBECTL], namespaces[1])
        ours, theirs = (future.result() for future in running)
    for line, mine, other in zip(FROM_FILES.strip().splitlines(), ours, theirs, strict=True):
        assert [without_ages(str(part)) for part in mine] == [
            without_ages(str(part)).replace("them", "ours") for part in other
        ], line


KUSTOMIZATION = """
resources: [web.yaml]
namePrefix: dev-
namespace: shop
labels: [{pairs: {env: dev}, includeSelectors: true}]
images: [{name: nginx, newTag: "2"}]
replicas: [{name: web, count: 3}]
configMapGenerator: [{name: settings, literals: [A=b, "C=<d>"]}]
secretGenerator: [{name: login, literals: [user=me]}]
patches:
- patch: |-
    {apiVersion: apps/v1, kind: Deployment, metadata: {name: web}, spec: {template: {spec: {containers: [{name: c, tty: true}]}}}}
- target: {kind: Service}
  patch: '[{"op": "replace", "path": "/spec/ports/0/port", "value": 81}]'
"""
WEB = """
{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {ports: [{port: 80}], selector: {app: web}}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      containers: [{name: c, image: "nginx:1", envFrom: [{configMapRef: {name: settings}}, {secretRef: {name: login}}]}]
"""


def test_kustomization_builds_the_same_objects_as_kubectl(
    commands: Commands, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("MK8S_KUSTOMIZE", "builtin")
    (tmp_path / "kustomization.yaml").write_text(KUSTOMIZATION)
    (tmp_path / "web.yaml").write_text(WEB)
    assert commands.mk8s("kustomize", str(tmp_path)) == commands.kubectl("kustomize", str(tmp_path))
    (tmp_path / "kustomization.yaml").write_text("resources: [web.yaml]\nhelmCharts: [{name: web}]\n")
    assert "does not support 'helmCharts'" in commands.mk8s("kustomize", str(tmp_path), ok=False)


@pytest.mark.parametrize(
    "words",
    ["pods", "deploy.spec --recursive", "pods.spec.containers.resources", "pods.spec.restartPolicy", "svc.spec"],
)
def test_explain_output_matches_kubectl(commands: Commands, words: str) -> None:
    assert commands.mk8s("explain", *words.split()) == commands.kubectl("explain", *words.split())

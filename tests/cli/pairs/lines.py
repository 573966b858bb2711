"""Derives from the commands' flags which pairs must be compared, and packs them into few command lines.

A pair is two flags, or a flag and a way to name objects. A line stands for all its pairs only if they can take
effect in it. So a pair that is refused gets a line of its own, and a flag that hides others counts only for its pairs.
"""

import os
import shlex
from collections.abc import Callable, Iterator
from itertools import combinations, product
from typing import NamedTuple

from minik8s.cli.flaggroups import GlobalOptions
from minik8s.cli.flags import declared_flags
from minik8s.cli.registry import load

_FILES = "-f @/web.json | -f @/app | -f @/mixed.yaml | -k @/overlay"
_OBJECTS = f"@/web | @ web db | @/absent @/locked @/web | @ | {_FILES}"
_WITHOUT_KUSTOMIZE = _OBJECTS.removesuffix(" | -k @/overlay")
_NODES = "web | node/web db | absent | locked | "
_NEW = "new | locked"


class _Usage(NamedTuple):
    """How to call a command: the ways to name objects, with ``@`` for ``kind``, and the arguments that it needs.

    A way that starts with ``!`` is tried only without flags, mostly because it is refused whatever they are.
    """

    targets: str = _OBJECTS
    arguments: str = ""
    kind: str = "deployment"
    #: What follows the flags.
    end: str = ""


_PODS = "web | db | @/db | !agent | !absent | !service/web | !secret/web"
_ENTRIES = "web | db | absent | !web db | !"
#: The commands that talk to ``running.RunningServer``.
INSPECTING = {
    **dict.fromkeys(("api-resources", "api-versions", "auth whoami", "cluster-info", "version"), _Usage(" | !extra")),
    "attach": _Usage(f"{_PODS} | !pod web | !"),
    "auth can-i": _Usage(
        "get pods | delete @/web | !get nodes | get /healthz | !* * | !eat things.a.test | !get | --list | !--list --no-headers"
    ),
    "cluster-info dump": _Usage(""),
    "cp": _Usage(
        "app.env web:/tmp | app.env other/db:/etc/new | web:file home/new | !absent web:/tmp | !app.env absent:/tmp"
        " | !app.env agent:/tmp | !web:a db:b | !a b | !web: a"
    ),
    "describe": _Usage("@ | @/web | -f @/app | !@ web db | !@/absent @/web | !@ w | !-f @/mixed.yaml | !-k @/overlay"),
    "events": _Usage(""),
    "exec": _Usage(f"{_PODS} | -f @/web.json | !", end="-- echo -n a"),
    "explain": _Usage("@ | deployments.spec | !deployment.spec.replicas | !deployment.absent | !deployments.apps | !absent | !"),
    "logs": _Usage(f"{_PODS} | !db side | --selector tier=db | !db -f --all-containers --max-log-requests=1 | !"),
    "port-forward": _Usage("web :80 | @/db :80 | service/web :81 | !service/web :9 | !web :http | !agent :80 | !absent :80 | !web"),
    "proxy": _Usage("--port 0 | --unix-socket home/socket"),
    **dict.fromkeys(("top node", "top pod"), _Usage(" | db | !absent | !web db")),
}  # fmt: skip
#: The commands that get the files of ``home``, by the start of their names.
WITH_HOME = ("cluster-info dump", "config", "cp", "kuberc", "kustomize", "plugin", "proxy")
#: The first word of the commands that are not compared -> the reason.
NOT_COMPARED = {
    "completion": "it has no flags, and prints a script of our own",
    **dict.fromkeys(
        (
            "backup", "clusters", "dashboard", "dev", "doctor", "down", "envtest", "federation", "image", "join", "kill",
            "kind", "learn", "node", "operator", "partition", "pause", "resume", "rotate-ca", "scenario", "snapshot",
            "status", "store", "test", "token", "trace", "up", "upgrade", "why", "with",
        ),
        "kubectl has no such command",
    ),
}  # fmt: skip

#: The command on which the global flags are paired with each other, and with three kinds of kubeconfig entry.
OVER_TLS = "delete secret"
#: The global flags that act without TLS. Together, they are paired with each flag of every other command.
_GLOBAL = (
    "--as=jane --as-group=a --as-user-extra=a=b --kubeconfig=kubeconfig-2 --context=b --cluster=a"
    " --request-timeout=5m --disable-compression --warnings-as-errors"
)

USAGES = {
    OVER_TLS: _Usage("web | web --context b | web --context c", "--wait=false"),
    **INSPECTING,
    **{f"config {verb}": _Usage(" | --context db") for verb in ("current-context", "get-clusters", "get-users")},
    **{f"config delete-{kind}": _Usage(_ENTRIES) for kind in ("cluster", "context", "user")},
    **{f"config {verb}": _Usage(f"{_ENTRIES} | !''") for verb in ("set-cluster", "set-context", "use-context")},
    "config get-contexts": _Usage(" | web db | !absent web"),
    "config rename-context": _Usage("web new | db new | !web db | !absent new | !web | !web ''"),
    "config set": _Usage(
        "current-context db | clusters.db.server a | users.web.client-key-data Yg== | users.web.client-key-data ?"
        " | !clusters.a.b.server a | !clusters.web.insecure-skip-tls-verify true | !clusters.web.disable-compression 1"
        " | !clusters.db.insecure-skip-tls-verify bad | !users.sso.auth-provider.config.a 3 | !users.web.token ''"
        " | !users.web a | !bad a | !current-context"
    ),
    "config set-credentials": _Usage("sso | web | db | absent | !''"),
    "config unset": _Usage(
        "current-context | !users | !users.db | !users.web.token | !users.sso.exec | !users.absent | !users.web.bad | !bad"
    ),
    "config view": _Usage(" | --context db | !--context broken --minify | !--context absent --minify"),
    "kuberc set": _Usage(
        "--section=aliases --name=new --command=get | !--section=aliases --name=web --command=get --overwrite"
        " | --section=defaults --command=get --overwrite | --section=credentialplugin --policy=Allowlist"
        " | !--section=defaults --command=get | !"
    ),
    "kuberc view": _Usage(""),
    "kustomize": _Usage("@/overlay | !@/app | !absent"),
    "plugin list": _Usage(""),
    "annotate": _Usage(f"{_OBJECTS} | @/web tier=new | @/web tier-", "a=b"),
    "apply": _Usage(f"{_FILES} | -f secret/web.json | -f @/mixed.yaml --force | -f @/web.json --prune -l tier"),
    "apply edit-last-applied": _Usage("@/web | @ absent | -f @/web.json"),
    "apply set-last-applied": _Usage("-f @/app | -f @/mixed.yaml | -f secret/web.json"),
    "apply view-last-applied": _Usage(),
    "auth reconcile": _Usage(_FILES, kind="rolebinding"),
    "autoscale": _Usage(arguments="--max=3"),
    **{
        f"certificate {verb}": _Usage(f"web db | absent | locked | {_FILES}", kind="certificatesigningrequest")
        for verb in ("approve", "deny")
    },
    **dict.fromkeys(("cordon", "uncordon"), _Usage(_NODES)),
    "drain": _Usage(f"{_NODES} | db --force --ignore-daemonsets"),
    "create": _Usage(f"-f @/app/more/new.yaml | {_FILES}"),
    **{
        f"create {kind}": _Usage(_NEW)
        for kind in ("configmap", "namespace", "priorityclass", "quota", "secret generic")
    },
    **{f"create {kind}": _Usage(_NEW, "--verb=get --resource=pods") for kind in ("clusterrole", "role")},
    **{f"create {kind}binding": _Usage(_NEW, "--clusterrole=view") for kind in ("clusterrole", "role")},
    **{f"create service {kind}": _Usage(_NEW, "--tcp=80") for kind in ("clusterip", "loadbalancer", "nodeport")},
    "create service externalname": _Usage(_NEW, "--external-name=a.test"),
    "create serviceaccount": _Usage(_NEW),
    "create cronjob": _Usage(_NEW, "--image=a --schedule=@daily"),
    "create deployment": _Usage(_NEW, "--image=a"),
    "create ingress": _Usage(_NEW, "--rule=a.test/=web:80"),
    "create job": _Usage("new --image=a | locked --image=a | new"),
    "create poddisruptionbudget": _Usage("new --min-available=1 | locked --min-available=1 | new", "--selector=app"),
    "create secret docker-registry": _Usage(_NEW, "--docker-username=me --docker-password=word"),
    "create secret tls": _Usage(_NEW, "--cert=tls.crt --key=tls.key"),
    "create token": _Usage("web | absent | locked"),
    "debug": _Usage("web | web --copy-to=new | node/web | absent", "--image=a", "pod"),
    "get": _Usage(arguments="-o name"),
    "wait": _Usage(_WITHOUT_KUSTOMIZE, "--for=jsonpath={.spec.replicas}=2 --timeout=0"),
    "delete": _Usage(f"{_OBJECTS} | node web | "),
    "diff": _Usage(f"{_FILES} | -f secret/web.json"),
    "edit": _Usage("@/web | @ web db | @ absent | @/locked | @ -n other | -f @/web.json | -k @/overlay"),
    "expose": _Usage("@/web | pod web | @ absent | @ | -f @/app/more/new.yaml | -f @/web.json", "--name=new"),
    "label": _Usage(f"{_OBJECTS} | @/web tier=new | @/web tier- none-", "a=b"),
    "patch": _Usage(f"{_OBJECTS}", "--patch-file=patch.yaml"),
    "replace": _Usage(f"{_FILES} | -f @/mixed.yaml --force"),
    **{f"rollout {verb}": _Usage() for verb in ("history", "pause", "restart", "status", "undo")},
    "rollout resume": _Usage(f"@/db | {_OBJECTS}"),
    "run": _Usage("new | web | locked | new one two", "--image=a"),
    "scale": _Usage(arguments="--replicas=3"),
    "set env": _Usage(f"{_OBJECTS} | @/web A=2 | @/web A-", "B=2"),
    "set image": _Usage(arguments="app=new"),
    "set resources": _Usage(arguments="--limits=cpu=1"),
    "set selector": _Usage(_WITHOUT_KUSTOMIZE, "a=b", "service"),
    "set serviceaccount": _Usage(arguments="robot"),
    "set subject": _Usage(arguments="--user=joe", kind="rolebinding"),
    "taint": _Usage("@ web | @ web db | @ absent | @ locked web | @", "a=b:NoSchedule", "node"),
}

#: Flag, or command and flag -> its values. A boolean needs none. A value may bring along a flag that it needs, and one
#: that starts with ``!`` is tried only alone, because it is invalid, deprecated or refused beside the arguments.
_VALUES = {
    "aggregation-rule": "a=b", "annotation": "a=b", "annotations": "a=b", "audience": "a",
    "bound-object-kind": "Pod --bound-object-name=web | !Pod | !Job", "bound-object-name": "web --bound-object-kind=Pod | !web",
    "bound-object-uid": "1 --bound-object-kind=Pod --bound-object-name=web | !1", "cascade": "orphan | !false | !bad",
    "cert": "tls.crt | !app.env", "chunk-size": "1", "class": "a", "cluster-ip": "None", "clusterip": "10.96.0.9 | None",
    "clusterrole": "edit", "concurrency": "1", "containers": "app | !none", "cpu": "50% | 500 | !bad", "cpu-percent": "40",
    "current-replicas": "2 | !9 | !-2", "default-backend": "db:80", "description": "a", "docker-email": "a@b.test",
    "docker-password": "b", "docker-server": "a.test", "docker-username": "a",
    "dry-run": "client | server | !true | !false | !bad", "duration": "1h", "env": "C=3", "external-ip": "192.0.2.1",
    "external-name": "b.test", "field-manager": "me", "field-selector": "metadata.name=web",
    "filename": "!@/web.json | !absent.yaml", "force-conflicts": "true --server-side | !true", "from": "secret/web",
    "create job from": "cronjob/web", "from-env-file": "app.env", "from-file": ".dockerconfigjson", "from-literal": "a=b",
    "grace-period": "0 | 5", "group": "a", "hard": "pods=5,cpu=0.5", "image": "b", "image-pull-policy": "Never | !bad",
    "key": "tls.key", "keys": "KEY --from=secret/web | !KEY", "kustomize": "!@/overlay", "labels": "a=b",
    "limits": "memory=1Gi", "load-balancer-ip": "192.0.2.2", "max": "4 | !0", "max-unavailable": "50%", "memory": "1Gi",
    "min": "2 | !9", "min-available": "2", "name": "named", "namespace": "other", "node-port": "30001",
    "non-resource-url": "/healthz", "output": "name | json | !yaml | !bad", "override-type": "strategic",
    "overrides": """'{"metadata":{"labels":{"c":"d"}}}'""", "patch": """'{"spec":{"replicas":2}}' --patch-file= | !{}""",
    "patch-file": "patch.yaml", "pod-running-timeout": "5m", "pod-selector": "tier=db | !'a in'", "port": "81",
    "preemption-policy": "Never", "prefix": "P_", "protocol": "UDP", "prune": "true --all | !true",
    "diff prune": "true", "prune-allowlist": "core/v1/Secret", "expose": "true --port=81 | !true", "rm": "true --attach | !true",
    "tty": "true --stdin | !true", "raw": "/apis/apps/v1/namespaces/default/deployments/web",
    "create raw": "/apis/apps/v1/namespaces/default/deployments", "replicas": "4", "requests": "cpu=0.5", "resource": "secrets",
    "resource-name": "a", "resource-version": "7 | !6", "restart": "Never", "revision": "3 | !9", "role": "a --clusterrole= | !a",
    "rule": "b.test/*=db:http,tls=cert", "schedule": "@hourly", "scopes": "BestEffort", "selector": "tier!=db | !' '",
    "expose selector": "a=b", "create poddisruptionbudget selector": "'a=b,c in (d)' | !a!=b",
    "apply view-last-applied output": "json | !name",
    "serviceaccount": "default:web", "session-affinity": "ClientIP | !bad", "skip-wait-for-delete-timeout": "9",
    "subresource": "status", "apply subresource": "status --server-side | !status", "target-port": "http", "tcp": "81:http",
    "template": "{{.kind}} | !{{", "timeout": "5m", "to-revision": "1 | !3 | !9", "create secret generic type": "a.test/b",
    "expose type": "LoadBalancer", "patch type": "merge | !bad", "user": "jane", "validate": "warn | !false | !bad", "value": "5",
    "container": "new", "copy-to": "copy", "custom": "custom.json", "profile": "restricted | sysadmin", "target": "app",
    "set-image": "app=b", "debug attach": "false", "debug stdin": "true --attach=false",
    "debug tty": "true --stdin --attach=false", "label-columns": "tier", "sort-by": ".metadata.name", "for": "create",
    "get watch": "false", "watch-only": "false", "wait timeout": "0", "detach-keys": "ctrl-a",
    "show-labels": "!true", "output-watch-events": "!true", "get raw": "!/api", "get subresource": "!status",
    "verb": "*", "replace grace-period": "0 --force | 5 --force | !5", "replace timeout": "5m --force | !5m",
    "api-group": "apps | !", "categories": "news", "verbs": "list", "api-resources sort-by": "kind | !name | !bad",
    "api-resources output": "wide | name | !bad", "api-version": "apps/v1 | !apps/v9", "explain output": "plaintext | !bad",
    **{f"{command} container": "app | !none" for command in ("attach", "cp", "exec", "logs")},
    "attach tty": "true", "exec tty": "true", "retries": "1", "limit-bytes": "9 | !0 | !-1", "max-log-requests": "2",
    "since": "90s | !1400ms | !-1s", "since-time": "2026-01-01T00:00:00Z | !bad", "tail": "0 | !-2", "logs selector": "!tier=db",
    "auth can-i list": "!true", "auth can-i no-headers": "!true", "merge": "false --kubeconfig=home/first.yaml | !false",
    "events for": "deployment/db | !db | !pod/absent", "types": "warning | !bad", "events watch": "false",
    "top node sort-by": "cpu | !memory | !bad", "top pod sort-by": "cpu | !memory | !bad", "version output": "json | !bad",
    "namespaces": "other", "output-directory": "home/dump", "cluster-info dump output": "json | !bad",
    "cluster-info dump template": "!{{.kind}}", "kustomize output": "home/built",
    "address": "127.0.0.2", "proxy port": "0", "unix-socket": "home/socket", "accept-hosts": "^a.test$,^localhost$",
    "accept-paths": "version,json", "reject-paths": "^/api", "reject-methods": "POST", "api-prefix": "/k8s | !/api",
    "www": "secret", "www-prefix": "/files",
    "certificate-authority": "tls.crt | !home/a.pem | !", "proxy-url": "http://proxy.test | !", "server": "https://new.test | !",
    "tls-server-name": "new", "insecure-skip-tls-verify": "true | false", "cluster": "new | !", "config view raw": "true",
    "config set-cluster embed-certs": "true --certificate-authority=home/a.pem | !true | !true --certificate-authority=absent",
    "config set-credentials embed-certs": "true --client-key=home/a.pem | !true | !true --client-key=absent",
    "auth-provider": "oidc | !other", "auth-provider-arg": "c=3 | !a- | !c=3,d=4 | !bad", "client-certificate": "tls.crt",
    "client-key": "tls.key | !", "exec-api-version": "client.authentication.k8s.io/v1beta1", "exec-arg": "new | !a,b",
    "exec-command": "new | !./home/new", "exec-env": "C=3 | !A=3 | !A- | !bad", "exec-interactive-mode": "Always | !bad",
    "password": "new", "token": "new | !", "username": "new", "config view output": "json | !yaml | !bad",
    "allowlist-entry": "command=a | !bad", "appendarg": "a", "prependarg": "b", "kuberc set command": "delete",
    "option": "output=json | !bad", "policy": "DenyAll", "section": "!bad", "config get-contexts output": "name | !bad",
    "kuberc view output": "json | !bad", "wait recursive": "true", "set selector recursive": "true",
}  # fmt: skip
_GLOBAL_VALUES = {
    "as": "jane", "as-group": "a --as=jane | !a", "as-uid": "1 --as=jane | !1", "as-user-extra": "a=b --as=jane | !a=b",
    "cache-dir": "cache", "certificate-authority": "server.crt | !absent | !bob.crt | !bob.crt --context=c",
    "client-certificate": "bob.crt --client-key=bob.key | !bob.crt | !bob.crt --context=b", "client-key": "!bob.key",
    "cluster": "b | !absent", "context": "!absent", "insecure-skip-tls-verify": "true | !false --context=c",
    "kubeconfig": "secure-2 | !absent", "kuberc": "kuberc", "match-server-version": "false", "password": "new | !new --context=c",
    "request-timeout": "5m | !bad", "server": "https://localhost:$TLS_PORT", "tls-server-name": "new | !wrong",
    "token": "new", "user": "b | !absent", "username": "new | !new --context=c", "v": "1", "namespace": "other",
}  # fmt: skip
#: The flags beside which most others have no effect.
_HIDING = (
    "--dry-run=client",
    "--edit=",
    "--from=secret",
    "--keys=",
    "--list=",
    "--local=",
    "--raw=",
    "--server-side=",
    "--force-conflicts=",
    "--subresource=status --server-side",
)
#: Flags of earlier releases of ``mk8s`` that kubectl does not have.
_OURS = {
    OVER_TLS: ("cluster-name",),
    "set selector": ("kustomize", "selector"),
    "set serviceaccount": ("selector",),
    "wait": ("kustomize",),
}

Pair = frozenset[str]


class Line(NamedTuple):
    command: str
    target: str
    flags: tuple[str, ...]

    def __str__(self):
        usage = USAGES[self.command]
        return " ".join(filter(None, (self.command, self.target, usage.arguments, *self.flags, usage.end)))

    @property
    def words(self):
        return shlex.split(os.path.expandvars(str(self)))

    def pairs(self, refused: bool, failed: bool) -> set[Pair]:
        """Return the pairs that the line stands for, if the program refuses its arguments or fails on an object."""
        if len(self.flags) < 2:
            return {Pair((self.target, *self.flags))}
        own = {Pair(self.flags)} if len(self.flags) == 2 else set()
        if refused:
            return own
        pairs = {Pair((self.target, flag)) for flag in self.flags}
        if not failed:
            pairs |= set(map(Pair, combinations(self.flags, 2)))
        hiding = {flag for flag in self.flags if flag.startswith(_HIDING)}
        return own | {pair for pair in pairs if hiding <= pair}


def _choices(command, text):
    kind = USAGES[command].kind
    return [f"{choice} ".replace("@/", f"{kind}/").replace("@ ", f"{kind} ").strip() for choice in text.split("|")]


def _flags(command):
    """Return the flags to pair and those to try alone, with their values. Raises LookupError for one without."""
    paired = []
    alone = []
    is_offline = command.startswith(("config", "kuberc", "kustomize", "plugin")) and command != "config set-context"
    namespace = [] if is_offline else [GlobalOptions.namespace]  # the only global flag that selects
    if command == OVER_TLS:
        declared = declared_flags(GlobalOptions)
    else:
        declared = [*declared_flags(load(command).options_type, beyond=GlobalOptions), *namespace]
    known = _GLOBAL_VALUES if command == OVER_TLS else _VALUES
    for flag in declared:
        if flag.name in _OURS.get(command, ()):
            continue
        opposite = {"true": "false", "false": "true"}.get(flag.shown_default)
        values = known.get(f"{command} {flag.name}") or known.get(flag.name) or opposite
        if values is None:
            raise LookupError(f"give --{flag.name} of {command} a value in tests/cli/pairs/lines.py")
        for value in _choices(command, values):
            (alone if value.startswith("!") else paired).append(f"--{flag.name}={value.removeprefix('!')}")
    if not is_offline and command not in (OVER_TLS, "config set-context"):
        paired.append(_GLOBAL)
    return paired, alone


def _name(flag):
    return flag.partition("=")[0]


def required(command) -> list[Pair]:
    """Return what must be compared. The pairs with hiding flags come last, since they fill lines of their own."""
    targets = _choices(command, USAGES[command].targets)
    paired, alone = _flags(command)
    pairs = [(target.removeprefix("!"),) for target in targets] + [(targets[0], flag) for flag in alone]
    pairs += product((target for target in targets if not target.startswith("!")), paired)
    pairs += [(first, second) for first, second in combinations(paired, 2) if _name(first) != _name(second)]
    return sorted(map(Pair, pairs), key=lambda pair: any(part.startswith(_HIDING) for part in pair))


def cover(command, missing: list[Pair], result: Callable[[Line], tuple[bool, bool]]) -> Iterator[Line]:
    """Yield lines that stand for the missing pairs. ``result`` predicts whether a line is refused, and whether it fails."""
    ways = _choices(command, USAGES[command].targets)
    targets = [way.removeprefix("!") for way in ways]
    with_flags = [way for way in ways if not way.startswith("!")]
    paired, _ = _flags(command)
    remaining = set(missing)
    for pair in missing:
        if pair not in remaining:
            continue
        flags = tuple(sorted(pair.difference(targets)))
        seeds = [Line(command, target, flags) for target in pair.intersection(targets) or with_flags]
        line = next((seed for seed in seeds if not any(result(seed))), None) or min(seeds, key=result)
        covered = line.pairs(*result(line)) & remaining
        can_grow = flags and flags[0] in paired and not result(line)[0]
        for flag in paired if can_grow else ():
            longer = line._replace(flags=(*line.flags, flag))
            may_gain = _name(flag) not in map(_name, line.flags) and longer.pairs(False, False) & remaining > covered
            if may_gain and (more := longer.pairs(*result(longer)) & remaining) > covered:
                line = longer
                covered = more
        remaining -= covered
        yield line


def missing(command, recording) -> list[Pair]:
    """Return the command's pairs that no recorded line stands for."""
    covered = [line.pairs(*outcome.result) for line, outcome in recording.items() if line.command == command]
    compared = set().union(*covered)
    return [pair for pair in required(command) if pair not in compared]

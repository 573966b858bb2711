"""Makes the commands in ``why``'s advice act on the cluster and the namespace that it was asked about."""

import re
import shlex
from dataclasses import replace

from minik8s.cli.localcluster.lookup import home_of
from minik8s.cli.util.session import Session
from minik8s.cluster import ClusterError
from minik8s.cluster.state import selection
from minik8s.cluster.state.home import Home
from minik8s.diagnosis import Diagnosis, Finding, Survey

#: The commands of the advice that follow the kubeconfig, and those that act on a cluster of this machine.
_THROUGH_API = re.compile(
    r"\bmk8s (?=(create|delete|describe|edit|get|image|label|logs|patch|port-forward|rollout|scale|uncordon|why)\b)"
)
_LOCAL = re.compile(r"\bmk8s (partition|resume|status)\b(?! --name)")
_ELSEWHERE = "this cluster is not one of yours on this machine: run mk8s status where it was started"


def aimed[ResultT: Diagnosis | Survey](result: ResultT, session: Session) -> ResultT:
    """Return a result whose commands select its cluster, if they would otherwise act on another."""
    flags = _api_flags(session)
    home = home_of(session.config)

    def aim(text: str) -> str:
        text = _THROUGH_API.sub(lambda _: shlex.join(["mk8s", *flags]) + " ", text)
        return _LOCAL.sub(lambda match: local_command(match[1], home), text) if home else text

    def aim_finding(finding: Finding) -> Finding:
        guess = finding.possible_cause and aim_finding(finding.possible_cause)
        return replace(finding, advice=aim(finding.advice), possible_cause=guess)

    # A federation member has a kubeconfig of its own.
    findings = tuple(each if each.cluster else aim_finding(each) for each in result.findings)
    notes = tuple(map(aim, result.notes))
    if home is None and any(_LOCAL.search(finding.advice) for finding in findings):
        notes += (_ELSEWHERE,)
    return replace(result, findings=findings, notes=notes, unchecked=tuple(map(aim, result.unchecked)))


def _api_flags(session: Session) -> list[str]:
    options = session.options
    given = {
        "kubeconfig": options.kubeconfig,
        "context": options.context,
        "cluster": options.cluster,
        "cluster-name": options.cluster_name,
        "server": options.server,
        # The advice names every namespace but this one, and a later flag wins.
        "namespace": "" if session.config.namespace == "default" else "default",
    }
    return [f"--{flag}={value}" for flag, value in given.items() if value]


def local_command(verb: str, home: Home) -> str:
    """Return a command of mk8s with what it needs to act on ``home``."""
    if home.path != Home(home.name).path:
        return f"MK8S_HOME={shlex.quote(str(home.path.parent))} mk8s {verb} --name {home.name}"
    try:
        is_selected = selection.cluster(None) == home.name
    except ClusterError:  # there are several
        is_selected = False
    return f"mk8s {verb}" if is_selected else f"mk8s {verb} --name {home.name}"

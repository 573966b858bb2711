"""``mk8s rollout`` for Deployments, DaemonSets and StatefulSets. Upstream: ``kubectl/pkg/cmd/rollout``.

A Deployment's history is its ReplicaSets; the other kinds use ControllerRevisions. An undo restores the pod template
of an older revision.
"""

import copy
from datetime import UTC, datetime
from typing import Any

from minik8s.apimachinery.equality import semantic_equal
from minik8s.apimachinery.meta import Object
from minik8s.cli import flags
from minik8s.cli.command import declare
from minik8s.cli.describers.pods import pod_template
from minik8s.cli.describers.writer import PrefixWriter
from minik8s.cli.flaggroups import (
    FieldManagerFlags,
    FilenameFlags,
    PrintFlags,
    SelectorFlags,
    WriteFlags,
    field_manager_flag,
)
from minik8s.cli.resource import builder, recorder, watching, writer
from minik8s.cli.resource.builder import Info
from minik8s.cli.resource.history import revision_number, revisions
from minik8s.cli.resource.last_applied import LAST_APPLIED
from minik8s.cli.util.errors import CliError, Failures, print_error
from minik8s.cli.util.session import Session, with_timeout
from minik8s.kubeclient.rest import JSON_PATCH, STRATEGIC_MERGE_PATCH, ApiError

CHANGE_CAUSE = recorder.CHANGE_CAUSE
_KINDS = ("Deployment", "DaemonSet", "StatefulSet")
_OTHER_WORKLOADS = ("CronJob", "Job", "Pod", "ReplicaSet", "ReplicationController")


async def _select_workloads(
    session: Session,
    options: FilenameFlags,
    failures: Failures,
    refusal: str,
    kinds: tuple[str, ...] = _KINDS,
    for_workloads: str = "",
) -> list[Info]:
    """Fetch the selected workloads. One that is not of ``kinds`` goes to ``failures``, with the message ``refusal``.

    The message may use the placeholders ``{kind}``, ``{group}``, ``{group_kind}``, ``{plural}`` and ``{name}``.
    ``for_workloads`` replaces it for the other kinds that have pods.
    """
    if not (options.words or options.filename or options.kustomize):
        raise CliError("required resource not specified")
    writer.check(options)
    selected = await builder.select(session, options, options.words, failures=failures, bare_type=True)
    if not (selected or failures.any):
        print_error(f"No resources found in {session.namespace} namespace.")
    workloads = []
    for item in selected:
        resource = item.resource
        if resource.group != "apps" or resource.kind not in kinds:
            plural = f"{resource.plural}.{resource.group}" if resource.group else resource.plural
            group_kind = f"{resource.kind}.{resource.group}" if resource.group else resource.kind
            names = {"kind": resource.kind, "group": resource.group, "group_kind": group_kind}
            message = for_workloads if for_workloads and resource.kind in _OTHER_WORKLOADS else refusal
            failures.add(CliError(message.format(plural=plural, name=item.name, **names)))
        else:
            workloads.append(item)
    return workloads


# --- status ---------------------------------------------------------------------------------------------------------


def progress(obj: Object) -> tuple[str, bool]:
    """Return kubectl's rollout status message and whether the rollout is complete. Raises CliError if it failed."""
    return {
        "Deployment": _deployment_progress,
        "DaemonSet": _daemon_set_progress,
        "StatefulSet": _stateful_set_progress,
    }[obj["kind"]](obj)


def _deployment_progress(deployment: Object) -> tuple[str, bool]:
    meta = deployment["metadata"]
    spec = deployment["spec"]
    status = deployment.get("status") or {}
    name = meta["name"]
    if meta.get("generation", 0) > status.get("observedGeneration", 0):
        return "Waiting for deployment spec update to be observed...", False
    for condition in status.get("conditions") or []:
        if condition["type"] == "Progressing" and condition.get("reason") == "ProgressDeadlineExceeded":
            raise CliError(f'deployment "{name}" exceeded its progress deadline')

    desired = spec.get("replicas", 1)
    updated = status.get("updatedReplicas", 0)
    total = status.get("replicas", 0)
    available = status.get("availableReplicas", 0)
    waiting = f'Waiting for deployment "{name}" rollout to finish: '
    if updated < desired:
        return f"{waiting}{updated} out of {desired} new replicas have been updated...", False
    if total > updated:
        return f"{waiting}{total - updated} old replicas are pending termination...", False
    if available < updated:
        return f"{waiting}{available} of {updated} updated replicas are available...", False
    return f'deployment "{name}" successfully rolled out', True


def _daemon_set_progress(daemon_set: Object) -> tuple[str, bool]:
    meta = daemon_set["metadata"]
    status = daemon_set.get("status") or {}
    if (daemon_set["spec"].get("updateStrategy") or {}).get("type", "RollingUpdate") != "RollingUpdate":
        raise CliError("rollout status is only available for RollingUpdate strategy type")
    if meta.get("generation", 0) > status.get("observedGeneration", 0):
        return "Waiting for daemon set spec update to be observed...", False

    desired = status.get("desiredNumberScheduled", 0)
    updated = status.get("updatedNumberScheduled", 0)
    available = status.get("numberAvailable", 0)
    waiting = f'Waiting for daemon set "{meta["name"]}" rollout to finish: '
    if updated < desired:
        return f"{waiting}{updated} out of {desired} new pods have been updated...", False
    if available < desired:
        return f"{waiting}{available} of {desired} updated pods are available...", False
    return f'daemon set "{meta["name"]}" successfully rolled out', True


def _stateful_set_progress(stateful_set: Object) -> tuple[str, bool]:
    meta = stateful_set["metadata"]
    spec = stateful_set["spec"]
    status = stateful_set.get("status") or {}
    strategy = spec.get("updateStrategy") or {}
    if strategy.get("type", "RollingUpdate") != "RollingUpdate":
        raise CliError("rollout status is only available for RollingUpdate strategy type")
    if not status.get("observedGeneration") or meta.get("generation", 0) > status["observedGeneration"]:
        return "Waiting for statefulset spec update to be observed...", False

    desired = spec.get("replicas", 1)
    ready = status.get("readyReplicas", 0)
    updated = status.get("updatedReplicas", 0)
    if ready < desired:
        return f"Waiting for {desired - ready} pods to be ready...", False
    partition = (strategy.get("rollingUpdate") or {}).get("partition")
    if partition is not None:
        if updated < desired - partition:
            waiting = "Waiting for partitioned roll out to finish: "
            return f"{waiting}{updated} out of {desired - partition} new pods have been updated...", False
        return f"partitioned roll out complete: {updated} new pods have been updated...", True
    if status.get("updateRevision") != status.get("currentRevision"):
        revision = status["updateRevision"]
        return f"waiting for statefulset rolling update to complete {updated} pods at revision {revision}...", False
    total = status.get("currentReplicas", 0)
    return f"statefulset rolling update complete {total} pods at revision {status.get('currentRevision')}...", True


class RolloutStatusOptions(FilenameFlags, SelectorFlags):
    revision: int = flags.integer("fail if another revision replaces this one")
    timeout: float = flags.duration("how long to wait, such as 60s (0: no limit)")
    watch: bool = flags.boolean("keep following the rollout until it completes", default=True, short="w")


@declare(
    "rollout status",
    RolloutStatusOptions,
    usage="(TYPE NAME | TYPE/NAME)",
    examples="mk8s rollout status deployment/web --timeout 60s",
)
async def status(session: Session, options: RolloutStatusOptions) -> int:
    failures = Failures()
    for item in await _select_workloads(
        session, options, failures, "no status viewer has been implemented for {group_kind}"
    ):
        try:
            await with_timeout(session, options.timeout, _follow, item, options.watch, options.revision)
        except TimeoutError:
            failures.add(CliError("timed out waiting for the condition"))
    return failures.report()


async def _follow(session: Session, item: Info, watch: bool, revision: int = 0) -> None:
    """Print the rollout's status, and with ``watch`` each new one until the rollout is complete."""
    printed = ""
    async for obj in watching.states(item.resource.at(session.client), item.namespace, item.name):
        if obj is None:
            raise CliError("object has been deleted")
        if revision and item.resource.kind == "Deployment" and (running := revision_number(obj)) != revision:
            raise CliError(f"desired revision ({revision}) is different from the running revision ({running})")
        text, is_complete = progress({**obj, "kind": item.resource.kind})
        if text != printed:
            print(text, flush=True)
            printed = text
        if is_complete or not watch:
            return


# --- history --------------------------------------------------------------------------------------------------------


def _template(revision: Object) -> Object:
    """Return the pod template stored in a ReplicaSet or ControllerRevision."""
    spec = revision["spec"] if "spec" in revision else revision["data"]["spec"]
    return {k: v for k, v in spec["template"].items() if k != "$patch"}


def _described(template: Object) -> str:
    out = PrefixWriter()
    pod_template(out, template)
    return out.unaligned()


class RolloutHistoryOptions(FilenameFlags, SelectorFlags, PrintFlags):
    revision: int = flags.integer("show the pod template of this revision")


@declare(
    "rollout history",
    RolloutHistoryOptions,
    usage="(TYPE NAME | TYPE/NAME)",
    examples="mk8s rollout history deployment/web --revision 2",
)
async def history(session: Session, options: RolloutHistoryOptions) -> int:
    """List each workload's revisions, or describe the pod template of ``--revision``."""
    failures = Failures()
    refusal = 'error retrieving history for "{group_kind}", no visitor method exists for {{{group} {kind}}}'
    for_workloads = 'no history viewer has been implemented for "{group_kind}"'
    for item in await _select_workloads(session, options, failures, refusal, for_workloads=for_workloads):
        by_number = await revisions(session, item.obj)
        if options.revision and options.revision not in by_number:
            raise CliError("unable to find the specified revision")
        if options.template and not options.output:
            writer.report(options, item.label, "", item.obj)
            continue
        if options.output:
            kind = "ReplicaSet" if item.resource.kind == "Deployment" else "ControllerRevision"
            for revision in [by_number[options.revision]] if options.revision else by_number.values():
                label = f"{kind.lower()}.apps/{revision['metadata']['name']}"
                writer.report(options, label, "", {**revision, "apiVersion": "apps/v1", "kind": kind})
            continue
        if options.revision:
            print(f"{item.label} with revision #{options.revision}")
            print(_described(_template(by_number[options.revision])))
            continue
        print(f"{item.label} ")
        if not by_number:
            print("No rollout history found.")
            continue
        print("REVISION  CHANGE-CAUSE")
        for number, revision in by_number.items():
            print(f"{number:<8}  {(revision['metadata'].get('annotations') or {}).get(CHANGE_CAUSE) or '<none>'}")
        print()
    return failures.report()


class RolloutUndoOptions(FilenameFlags, SelectorFlags, WriteFlags):
    to_revision: int = flags.integer("the revision to restore (0: the previous one)")


@declare(
    "rollout undo",
    RolloutUndoOptions,
    usage="(TYPE NAME | TYPE/NAME)",
    examples="mk8s rollout undo deployment/web --to-revision 1",
)
async def undo(session: Session, options: RolloutUndoOptions) -> int:
    """Roll each workload back to ``--to-revision``, or else to its previous revision."""
    failures = Failures()
    refusal = 'error retrieving rollbacker for "{group_kind}", no visitor method exists for {{{group} {kind}}}'
    for_workloads = 'no rollbacker has been implemented for "{group_kind}"'
    for item in await _select_workloads(session, options, failures, refusal, for_workloads=for_workloads):
        if LAST_APPLIED in (item.obj["metadata"].get("annotations") or {}):
            print_error(
                f"Warning: {item.label} is managed with apply. A rollback does not change what was last applied, "
                "so the next apply may undo it; consider applying the earlier manifest instead."
            )
        try:
            outcome = await _roll_back(session, options, item)
        except (ApiError, CliError) as error:
            failures.add(error)
            continue
        writer.report(options, item.label, outcome, item.obj)
    return failures.report()


async def _roll_back(session: Session, options: RolloutUndoOptions, item: Info) -> str:
    """Roll one workload back, and return the text that reports it."""
    revision = _rollback_target(item, await revisions(session, item.obj), options.to_revision)
    if writer.dry_run(options) == "client":
        lead = "" if item.resource.kind == "Deployment" else "will roll back to "
        return lead + _described(_template(revision))
    if item.obj["spec"].get("paused"):
        raise CliError(
            "you cannot rollback a paused deployment; resume it first with 'mk8s rollout resume' and try again"
        )
    if _has_template_of(item.obj, revision):
        return f"skipped rollback (current template already matches revision {revision_number(revision)})"
    patch = undo_patch(item.obj, revision)
    item.object = await writer.send(session, options, "PATCH", item, patch, content_type=JSON_PATCH)
    return "rolled back"


def _has_template_of(workload: Object, revision: Object) -> bool:
    """Compare as the controllers do: only for a Deployment is another notation of an amount the same template."""
    restored = restored_template(revision)
    current = workload["spec"]["template"]
    if workload["kind"] != "Deployment":
        return bool(restored == current)
    return semantic_equal(restored, current, "core.v1.PodTemplateSpec")


def restored_template(revision: Object) -> Object:
    """Return the pod template that a rollback to a ReplicaSet or ControllerRevision gives its workload."""
    template = copy.deepcopy(_template(revision))
    (template["metadata"].get("labels") or {}).pop("pod-template-hash", None)
    return template


def undo_patch(workload: Object, revision: Object) -> list[Any]:
    """Return the JSON patch that rolls a workload back to a ReplicaSet or ControllerRevision."""
    patch: list[Any] = [{"op": "replace", "path": "/spec/template", "value": restored_template(revision)}]
    if workload["kind"] == "Deployment":
        operation = "replace" if "annotations" in workload["metadata"] else "add"
        patch.append({"op": operation, "path": "/metadata/annotations", "value": _annotations(workload, revision)})
    return patch


def _annotations(deployment: Object, replica_set: Object) -> dict[str, str]:
    """Return the annotations that a Deployment gets when it is rolled back to a ReplicaSet.

    They are the ReplicaSet's, such as its change cause. Only those of the controller and of apply stay as they are.
    """
    current = deployment["metadata"].get("annotations") or {}
    earlier = replica_set["metadata"].get("annotations") or {}
    kept = {key for key in current | earlier if key == LAST_APPLIED or key.startswith("deployment.kubernetes.io/")}
    return {k: v for k, v in current.items() if k in kept} | {k: v for k, v in earlier.items() if k not in kept}


def _rollback_target(item: Info, by_number: dict[int, Object], number: int) -> Object:
    """Return the revision to roll back to: that with this number, or the previous one for 0."""
    if number:
        if number not in by_number:
            raise CliError(f"unable to find specified revision {number} in history")
        return by_number[number]
    if len(by_number) < 2:
        if item.resource.kind == "Deployment":
            raise CliError(f'no rollout history found for deployment "{item.name}"')
        raise CliError("no last revision to roll back to")
    return list(by_number.values())[-2]


# --- restart, pause, resume -----------------------------------------------------------------------------------------


class RolloutPatchOptions(FilenameFlags, SelectorFlags, PrintFlags, FieldManagerFlags):
    field_manager: str = field_manager_flag("kubectl-rollout")


@declare("rollout restart", RolloutPatchOptions, usage="(TYPE NAME | TYPE/NAME)")
async def restart(session: Session, options: RolloutPatchOptions) -> int:
    now = datetime.now(UTC).astimezone().isoformat(timespec="seconds").replace("+00:00", "Z")
    change = {"template": {"metadata": {"annotations": {"kubectl.kubernetes.io/restartedAt": now}}}}
    return await _patch(session, options, change, "restarting", "restarted")


@declare("rollout pause", RolloutPatchOptions, usage="(TYPE NAME | TYPE/NAME)")
async def pause(session: Session, options: RolloutPatchOptions) -> int:
    return await _patch(session, options, {"paused": True}, "pausing", "paused")


@declare("rollout resume", RolloutPatchOptions, usage="(TYPE NAME | TYPE/NAME)")
async def resume(session: Session, options: RolloutPatchOptions) -> int:
    return await _patch(session, options, {"paused": None}, "resuming", "resumed")


async def _patch(session: Session, options: RolloutPatchOptions, spec: Object, doing: str, outcome: str) -> int:
    """Merge ``spec`` into the spec of each selected workload."""
    failures = Failures()
    kinds = ("Deployment",) if "paused" in spec else _KINDS
    refusal = f'{{plural}} "{{name}}" {doing} is not supported'
    for item in await _select_workloads(session, options, failures, refusal, kinds):
        if problem := _pause_problem(spec, bool(item.obj["spec"].get("paused"))):
            failures.add(CliError(f'error: deployments.apps "{item.name}" {problem}', bare=True))
            continue
        try:
            changed = await writer.send(
                session, options, "PATCH", item, {"spec": spec}, content_type=STRATEGIC_MERGE_PATCH
            )
        except ApiError as error:
            failures.add(CliError(f"failed to patch: {error.message}"))
            continue
        writer.report(options, item.label, outcome, changed)
    return failures.report()


def _pause_problem(change: Object, is_paused: bool) -> str:
    """Return why a workload that is paused, or is not, cannot take this change; empty if it can."""
    if "paused" not in change:
        return "can't restart paused deployment (run rollout resume first)" if is_paused else ""
    if bool(change["paused"]) != is_paused:
        return ""
    return "is already paused" if is_paused else "is not paused"

"""``mk8s why``: prints the diagnosis of objects, of a request, or of everything (:mod:`minik8s.diagnosis`).

kubectl has no counterpart.
"""

import asyncio
import sys
from collections.abc import Sequence
from dataclasses import replace

from minik8s.apimachinery import meta, selectors
from minik8s.apimachinery.meta import Object
from minik8s.cli import flags
from minik8s.cli.cmd import advice, diskadvice
from minik8s.cli.command import declare
from minik8s.cli.flaggroups import AllNamespacesFlags, FilenameFlags, SelectorFlags
from minik8s.cli.localcluster import componentstates
from minik8s.cli.resource import builder, manifests
from minik8s.cli.util.errors import CliError, Failures, UsageError
from minik8s.cli.util.session import Session, concurrent, pretty_json
from minik8s.diagnosis import Diagnosis, Ref, Survey, Url, diagnose, survey, trace_request
from minik8s.diagnosis.walk import diagnose_components
from minik8s.kubeclient.rest import ApiError

#: With ``--exit-code``, for a finding. Lower codes mean that the question could not be answered.
_EXIT_FINDING = 3
_COMPONENT = "component/"


class WhyOptions(FilenameFlags, SelectorFlags, AllNamespacesFlags):
    exit_code: bool = flags.boolean("exit with code 3 if anything is wrong")
    from_: str = flags.string("follow a request from this pod or workload, given as [NAMESPACE/]TYPE/NAME")
    request: bool = flags.boolean("also send one GET to the application, at the end of the request's path")
    output: str = flags.string("format: json (default: text)", short="o")


@declare(
    "why",
    WhyOptions,
    usage="[TYPE/NAME ... | TYPE [NAME ...] | URL | -f FILENAME]",
    examples="""
    mk8s why                                     # everything that is wrong in the namespace
    mk8s why -A --exit-code                      # in the cluster, for CI
    mk8s why pod/web-0
    mk8s why http://shop.example/cart            # one request, hop by hop
    mk8s why service/web --from pod/client
    mk8s why service/web -o json
    mk8s why deployments                         # each Deployment in the namespace
    mk8s why -f shop.yaml
    """,
)
@concurrent
async def why(session: Session, options: WhyOptions) -> int:
    """Print the answer to the question. Without ``--exit-code``, the exit code is 0 whatever is found."""
    if options.output not in ("", "json"):
        raise UsageError(f'unknown output format "{options.output}": the only one is json')
    words = options.words
    is_request = options.from_ or options.request or any("://" in word for word in words)
    if is_request and (not words or manifests.given(options) or options.selector or options.all_namespaces):
        raise UsageError("a request has one target: a URL, service/NAME or pod/NAME, without -f, -l or -A")
    if options.selector and not (words or manifests.given(options)):
        raise UsageError("-l needs a type, as in: mk8s why pods -l app=web")

    session.client.on_warning = None  # about deprecated kinds that the diagnosis reads, not the user
    if warning := componentstates.stale_code(session.config):
        print(f"Warning: {warning}", file=sys.stderr)
    states = componentstates.components(session.config)
    locked = await componentstates.locked(session.config, states)
    stopped = states | locked
    result: Diagnosis | Survey
    if len(words) == 1 and (name := _component(words[0], states)):
        result = await _diagnose_component(session, name, stopped)
    elif not componentstates.has_api(states) or await componentstates.is_starting(session.client, locked):
        result = componentstates.survey_without_api(stopped)
    elif is_request:
        result = await _diagnose_request(session, options, stopped)
    elif words or manifests.given(options):
        return await _diagnose_objects(session, options, stopped)
    else:
        result = await _survey(session, "" if options.all_namespaces else session.namespace, stopped)
    result = await _advised(result, session)
    print(pretty_json(result.to_json(), sort=False) if options.output else result.text())
    return _exit_code(options, [result])


async def _advised[ResultT: Diagnosis | Survey](result: ResultT, session: Session) -> ResultT:
    """Complete a result's advice with what only this machine knows."""
    result = advice.aimed(result, session)
    about_disks = [each for each in result.findings if each.reason in ("DiskPressure", "DiskFull") and not each.cluster]
    if not about_disks:
        return result
    return await diskadvice.with_usage(result, about_disks, session)


def _exit_code(options: WhyOptions, results: Sequence[Diagnosis | Survey]) -> int:
    return _EXIT_FINDING if options.exit_code and not all(diagnosis.healthy for diagnosis in results) else 0


def _component(word: str, states: componentstates.States) -> str:
    """Return the local component that a word names, or an empty string if it is about objects."""
    known = [name for name, each in states.items() if each.state != "partitioned"]
    name = word.removeprefix(_COMPONENT)
    matches = [name] if name in known else [component for component in known if component.startswith(f"{name}-")]
    if word.startswith(_COMPONENT) and len(matches) != 1:
        raise CliError(f"name one of the components: {', '.join(known) or 'none of this cluster run on this machine'}")
    return matches[0] if len(matches) == 1 and word not in ("ingress", "federation") else ""  # types too


async def _diagnose_component(session: Session, name: str, states: componentstates.States) -> Diagnosis:
    """Diagnose a local component by its state and, if it runs, by its own readiness check."""
    state = states[name]
    problems: list[str] = []
    if state.state == "running":
        state, problems = await asyncio.to_thread(componentstates.readiness, session.config, name)
    result = diagnose_components(states | {name: state}, name, *componentstates.overriding(states))
    return replace(result, notes=tuple(problems), checked=("that its process runs and is ready", "the cluster's disk"))


async def _survey(session: Session, namespace: str, stopped: componentstates.States) -> Survey:
    """Survey a namespace or the cluster. One that is missing or unreachable is an error, not a healthy one."""
    try:
        await session.client.resource("v1", "namespaces").get(namespace or "default")
    except ApiError as error:
        if error.code != 403:
            raise
    result = await survey(session.client, namespace, stopped=stopped)
    if result.healthy and result.unread and not result.object_count:
        raise CliError(f"nothing was checked: could not read {result.unread[0]}")
    return result


def _with_type(item: builder.Info) -> Object:
    return {**item.obj, "apiVersion": item.resource.api_version, "kind": item.resource.kind}


def _names_one_object(words: list[str]) -> bool:
    """Return whether the arguments are ``TYPE/NAME`` or ``TYPE NAME``."""
    return len(words) == (1 if "/" in words[0] else 2)


async def _diagnose_objects(session: Session, options: WhyOptions, stopped: componentstates.States) -> int:
    """Print the diagnosis of each selected object, and return the exit code."""
    failures = Failures()
    selected = await builder.select(session, options, options.words, failures=failures, bare_type=True)
    is_type = len(options.words) == 1 and "/" not in options.words[0]
    results = []
    for number, item in enumerate(selected):
        results.append(await _advised(await diagnose(session.client, _with_type(item), stopped=stopped), session))
        if not options.output:
            print(("\n" if number else "") + results[-1].text(), flush=True)
    if options.output:
        # As with `get`, the shape depends on the question and not on how many objects there happen to be.
        is_single = not manifests.given(options) and _names_one_object(options.words)
        if results or not is_single:
            items = [diagnosis.to_json() for diagnosis in results]
            print(pretty_json(items[0] if is_single else {"items": items}, sort=False))
    elif is_type and not selected:
        print(f"No resources found in {session.namespace} namespace.", file=sys.stderr)
    return failures.report() or _exit_code(options, results)


async def _diagnose_request(session: Session, options: WhyOptions, stopped: componentstates.States) -> Diagnosis:
    """Follow a request to a URL, a Service or a pod, hop by hop."""
    target: Url | Object
    if "://" in options.words[0] and len(options.words) == 1:
        try:
            target = Url.parse(options.words[0])
        except ValueError as error:
            raise UsageError(f"invalid URL {options.words[0]!r}: {error}") from None
    else:
        is_named = not any("://" in word for word in options.words) and (
            len(options.words) > 1 or "/" in options.words[0]
        )
        selected = await builder.select(session, options, options.words) if is_named else []
        if len(selected) != 1 or selected[0].resource.kind not in ("Service", "Pod"):
            raise UsageError("a request has one target: a URL, service/NAME or pod/NAME")
        target = _with_type(selected[0])
    source = await _source_pod(session, options.from_) if options.from_ else None
    namespace = session.namespace
    return await trace_request(session.client, target, namespace, source=source, send=options.request, stopped=stopped)


async def _source_pod(session: Session, text: str) -> Object:
    """Return the pod that ``[NAMESPACE/][TYPE/]NAME`` names, or one of the workload that it names."""
    parts = text.split("/")
    if len(parts) > 3 or not all(parts):
        raise UsageError(f"--from takes pod/NAME, a workload's TYPE/NAME, or NAMESPACE/TYPE/NAME, not {text!r}")
    defaults = [session.namespace, "pod"]
    namespace, kind, name = defaults[: 3 - len(parts)] + parts
    _, (item,) = await builder.parse_names(session, [f"{kind}/{name}"])
    resource = item.resource
    try:
        obj = await session.client.resource(resource.api_version, resource.plural).get(name, namespace)
    except ApiError as error:
        if not error.not_found:
            raise
        hint = f"for one of another namespace, write --from NAMESPACE/{kind}/{name}"
        raise CliError(f"there is no {kind}/{name} in namespace {namespace}; {hint}") from None
    if resource.kind == "Pod":
        return obj
    selector = (obj.get("spec") or {}).get("selector") or {}
    if not (selector.get("matchLabels") or selector.get("matchExpressions")):
        raise UsageError(f"--from takes a pod or a workload, not {Ref.from_object(obj)}")
    labels = str(selectors.from_label_selector(selector))
    listed = (await session.client.resource("v1", "pods").list(namespace, label_selector=labels))["items"]
    if not listed:
        raise CliError(
            f"{Ref.from_object(obj)} has no pod to start from; ask: mk8s why {Ref.from_object(obj).arguments}"
        )
    best = min(listed, key=lambda pod: (meta.is_deleting(pod), not pod["status"].get("podIP")))
    return {**best, "apiVersion": "v1", "kind": "Pod"}

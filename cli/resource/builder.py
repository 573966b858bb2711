"""Resolves ``TYPE NAME``, ``TYPE/NAME``, selectors and ``-f`` files to objects. Upstream: ``resource.Builder`` in
cli-runtime.
"""

from typing import Any, NamedTuple

from minik8s.apimachinery.meta import Object
from minik8s.cli.flaggroups import (
    AllFlags,
    AllNamespacesFlags,
    ChunkFlags,
    DryRunFlags,
    FieldSelectorFlags,
    GlobalOptions,
    LocalFlags,
    SelectorFlags,
    SubresourceFlags,
)
from minik8s.cli.resource import manifests
from minik8s.cli.util.discovery import ApiResource
from minik8s.cli.util.errors import CliError, Failures
from minik8s.cli.util.session import Session
from minik8s.kubeclient.rest import ApiError

NO_RESOURCES_ERROR = """You must provide one or more resources by argument or filename.
Example resource specifications include:
   '-f rsrc.yaml'
   '--filename=rsrc.json'
   '<resource> <name>'
   '<resource>'"""


_NO_FILES = """you must specify resources by --filename when --local is set.
Example resource specifications include:
   '-f rsrc.yaml'
   '--filename=rsrc.json'"""


#: The commands that report a manifest without a kind as a validation error.
_VALIDATING = ("apply", "create", "replace", "trace")
_NAME_IN_ALL_NAMESPACES = "a resource cannot be retrieved by name across all namespaces"


class Selection(NamedTuple):
    """The flags that select objects. One that a command does not have keeps its default."""

    selector: str = ""
    field_selector: str = ""
    all: bool = False
    all_namespaces: bool = False
    local: bool = False
    subresource: str = ""
    chunk_size: int = 0

    @classmethod
    def of(cls, options: GlobalOptions) -> Selection:
        """Read the flags. A blank selector counts as none, so that it cannot select everything."""
        return cls(
            selector=SelectorFlags.of(options).selector.strip(),
            field_selector=FieldSelectorFlags.of(options).field_selector.strip(),
            all=AllFlags.of(options).all,
            all_namespaces=AllNamespacesFlags.of(options).all_namespaces,
            local=LocalFlags.of(options).local,
            subresource=SubresourceFlags.of(options).subresource,
            chunk_size=options.chunk_size if isinstance(options, ChunkFlags) else 0,
        )

    @property
    def has_selector(self) -> bool:
        return bool(self.selector or self.field_selector)

    def refuse_all_with_selector(self) -> None:
        if self.all and self.has_selector:
            flag = "selector" if self.selector else "field-selector"
            raise CliError(f"cannot set --all and --{flag} at the same time")


class Info:
    """A reference to one object, and the object itself once it is loaded.

    ``namespace`` is None for cluster-scoped kinds. ``source`` is the file that it was read from.
    """

    def __init__(
        self, resource: ApiResource, name: str, namespace: str | None, object: Object | None = None, source: str = ""
    ) -> None:
        self.resource = resource
        self.name = name
        self.namespace = namespace
        self.object = object
        self.source = source

    @property
    def label(self) -> str:
        """The ``type/name`` that results are reported under, such as ``deployment.apps/web``."""
        return f"{self.resource.full_name}/{self.name}"

    @property
    def obj(self) -> Object:
        """The object itself, for code that knows it to be fetched or read from a file."""
        assert self.object is not None, f"{self.label} was selected without being fetched"
        return self.object


async def parse_names(session: Session, words: list[str]) -> tuple[list[ApiResource], list[Info]]:
    """Parse positional arguments such as ``pods``, ``pod web`` or ``pod/web``.

    Return two lists: the resource types given without a name, and the objects given by name, not yet fetched.
    """
    if not words:
        return [], []
    if any("/" in word for word in words):
        if not all("/" in word for word in words):
            raise CliError(
                "there is no need to specify a resource type as a separate argument when passing arguments in "
                "resource/name form (e.g. 'mk8s get resource/<resource_name>' instead of 'mk8s get resource "
                "resource/<resource_name>'"
            )
        selected = []
        for word in words:
            kind, _, name = word.partition("/")
            if "/" in name:
                raise CliError("arguments in resource/name form may not have more than one slash")
            if not name:
                raise CliError("arguments in resource/name form must have a single resource and name")
            resource = await session.mapper.resolve(kind)
            selected.append(Info(resource, name, resource.in_namespace(session.namespace)))
        return [], selected

    types: list[ApiResource] = []
    for kind in words[0].split(","):
        types += await session.mapper.category(kind) or [await session.mapper.resolve(kind)]
    types = list(dict.fromkeys(types))
    if len(words) == 1:
        return types, []
    return [], [Info(r, name, r.in_namespace(session.namespace)) for r in types for name in words[1:]]


def is_single(options: GlobalOptions, words: list[str]) -> bool:
    """Return whether the arguments name one object or one file, as opposed to whatever matches."""
    if words:
        return "," not in words[0] and len(words) == (1 if "/" in words[0] else 2)
    return manifests.is_one_source(options)


def refuse_all_with_others(options: GlobalOptions) -> None:
    """Raise CliError if ``--all`` stands beside a name or a selector. Most commands let those win instead."""
    selection = Selection.of(options)
    if selection.all and selection.has_selector:
        raise CliError("setting 'all' parameter but found a non empty selector. ")
    if selection.all and not manifests.given(options):
        _refuse_names(options.words)


def _refuse_names(words: list[str]) -> None:
    """Raise CliError unless ``words`` are resource types alone, as a selector requires."""
    if not words:
        raise CliError("at least one resource must be specified to use a selector")
    if "/" in words[0]:
        raise CliError("selectors and the all flag cannot be used when passing resource/name arguments")
    if len(words) > 1:
        raise CliError("name cannot be provided when a selector is specified")


def _check(options: GlobalOptions, words: list[str]) -> Selection:
    """Return the selection. Raises CliError if two ways of naming objects contradict each other."""
    selection = Selection.of(options)
    is_write = isinstance(options, DryRunFlags) and not selection.local
    if is_write and selection.all_namespaces and options.namespace:
        raise CliError("cannot set --namespace and --all-namespaces at the same time")
    if manifests.given(options):
        if words:
            manifests.named(options)  # an unreadable file is the likelier mistake
        if words and "/" in words[0]:
            raise CliError("resource/name arguments cannot be provided when a path is specified")
        if words:
            raise CliError(
                "when paths, URLs, or stdin is provided as input, you may not specify resource arguments as well"
            )
        if selection.field_selector:  # kubectl ignores it, and acts on every object
            raise CliError("--field-selector cannot filter the objects of -f or -k; use --selector")
    elif selection.local:
        raise CliError(_NO_FILES)
    elif selection.has_selector:
        _refuse_names(words)
    return selection


async def resolve(
    session: Session, options: GlobalOptions, words: list[str], failures: Failures | None = None
) -> tuple[list[ApiResource], list[Info]]:
    """Check the selection, and return the types to list and the objects that are named, without fetching any."""
    selection = _check(options, words)
    if selection.local:
        items = [_local_info(manifest, source) for source, manifest in manifests.required(options)]
        for item in items:
            _check_namespace(session, item.namespace)
        return [], filter_by_labels(items, selection.selector)
    if manifests.given(options):
        return [], await from_files(session, options, failures)
    types, named = await parse_names(session, words)
    if selection.all_namespaces and any(item.resource.namespaced for item in named):
        raise CliError(_NAME_IN_ALL_NAMESPACES)
    return types, named


async def select(
    session: Session,
    options: GlobalOptions,
    words: list[str],
    *,
    fetch: bool = True,
    failures: Failures | None = None,
    bare_type: bool = False,
) -> list[Info]:
    """Return the objects selected by the positional arguments ``words``, or by ``-f``, ``-l`` or ``--all``.

    With ``fetch``, objects given by name or file are read from the server, and ``-l`` looks at their labels there. A
    missing one, or a manifest of an unknown kind, raises an error, or is recorded in ``failures`` and skipped if that
    is given. With ``bare_type``, a type alone selects all its objects.
    """
    selection = _check(options, words)
    fetch = fetch and not selection.local
    if fetch and manifests.given(options):
        named = await _read_files(session, options, failures)
        return filter_by_labels(await fetched(session, named, failures, selection.subresource), selection.selector)

    types, named = await resolve(session, options, words, failures)
    if types:
        if not (bare_type or selection.all or selection.has_selector):
            raise CliError("resource(s) were provided, but no name was specified")
        return await _listed(session, options, types)
    if not (words or manifests.given(options)):
        raise CliError(NO_RESOURCES_ERROR)
    return await fetched(session, named, failures, selection.subresource) if fetch else named


async def fetched(session: Session, named: list[Info], failures: Failures | None, subresource: str = "") -> list[Info]:
    """Fetch each named object from the server. Errors are recorded in ``failures``, or raised if it is None."""
    items = []
    for item in named:
        try:
            if not item.name:
                raise CliError("resource name may not be empty")
            item.object = await item.resource.at(session.client).get(item.name, item.namespace, subresource=subresource)
            items.append(item)
        except (ApiError, CliError) as error:
            if failures is None:
                raise
            failures.add(error)
    return items


async def _listed(session: Session, options: GlobalOptions, types: list[ApiResource]) -> list[Info]:
    """List the objects of these types that the selectors or ``--all`` select."""
    selection = Selection.of(options)
    if selection.subresource:
        raise CliError("subresource cannot be used when bulk resources are specified")
    selectors = {"label_selector": selection.selector, "field_selector": selection.field_selector}
    selected = []
    for resource in types:
        namespace = None if selection.all_namespaces else resource.in_namespace(session.namespace)
        listed = await list_all(session, options, resource, namespace, **selectors)
        for item in listed["items"]:
            item.setdefault("apiVersion", resource.api_version)
            item.setdefault("kind", resource.kind)
            selected.append(Info(resource, item["metadata"]["name"], item["metadata"].get("namespace"), item))
    return selected


async def list_all(
    session: Session, options: GlobalOptions, resource: ApiResource, namespace: str | None, **selectors: Any
) -> Object:
    """List a resource in pages of ``--chunk-size`` and return them as one List."""
    client = resource.at(session.client)
    items = list[Object]()
    token = ""
    while True:
        page = await client.list(namespace, limit=Selection.of(options).chunk_size, continue_=token, **selectors)
        items += page["items"]
        token = page["metadata"].get("continue") or ""
        if not token:
            return {**page, "items": items}


async def from_files(session: Session, options: GlobalOptions, failures: Failures | None = None) -> list[Info]:
    """Read the objects of ``-f`` or ``-k`` that ``-l`` selects, without fetching them.

    Kinds defined by a CRD earlier in the files are recognized. An object of an unknown kind or for another namespace
    raises CliError, or is recorded in ``failures``.
    """
    return filter_by_labels(await _read_files(session, options, failures), Selection.of(options).selector)


async def _read_files(session: Session, options: GlobalOptions, failures: Failures | None) -> list[Info]:
    documents = manifests.required(options)
    has_default_namespace = not Selection.of(options).all_namespaces
    items = []
    for source, manifest in documents:
        if manifest.get("kind") == "CustomResourceDefinition":
            session.mapper.define(manifest)
        try:
            if not manifest.get("kind") and options.command not in _VALIDATING:
                raise CliError(f"unable to decode \"{source}\": Object 'Kind' is missing")
            has_namespace = has_default_namespace or (manifest.get("metadata") or {}).get("namespace")
            item = await from_manifest(session, manifest, source)
            if item.resource.namespaced and not has_namespace:
                raise CliError(_NAME_IN_ALL_NAMESPACES)
            items.append(item)
        except CliError as error:
            if failures is None:
                raise
            failures.add(error)
    return items


def filter_by_labels(items: list[Info], selector: str) -> list[Info]:
    """Filter already loaded objects by a label selector."""
    if not selector:
        return items
    from minik8s.apimachinery.selectors import parse_labels  # noqa: PLC0415

    try:
        wanted = parse_labels(selector)
    except ValueError as error:
        raise CliError(f'the provided selector "{selector}" is not valid: {error}') from None
    return [item for item in items if wanted.matches(item.obj["metadata"].get("labels") or {})]


def _local_info(manifest: Object, source: str) -> Info:
    """Wrap a manifest for ``--local``, guessing its resource from its kind instead of using discovery."""
    _check_kind(manifest, source)
    group, _, version = manifest["apiVersion"].rpartition("/")
    kind = manifest["kind"]
    meta = manifest.get("metadata") or {}
    manifest["metadata"] = meta
    resource = ApiResource(group, version, f"{kind.lower()}s", kind.lower(), kind, "namespace" in meta)
    return Info(resource, meta.get("name", ""), meta.get("namespace"), manifest, source)


def _check_kind(manifest: Object, source: str) -> None:
    if problem := manifests.missing_type(manifest):
        raise CliError(f'error validating "{source}": error validating data: {problem}{manifests.VALIDATION_HINT}')


async def from_manifest(session: Session, manifest: Object, source: str = "") -> Info:
    """Resolve a manifest's resource through discovery, and default its namespace to the session's."""
    _check_kind(manifest, source)
    meta = manifest.get("metadata") or {}
    manifest["metadata"] = meta
    resource = await session.mapper.by_kind(manifest["apiVersion"], manifest["kind"])
    if resource is None:
        raise CliError(
            f'resource mapping not found for name: "{meta.get("name", "")}" namespace: "{meta.get("namespace", "")}" '
            f'from "{source}": no matches for kind "{manifest["kind"]}" in version "{manifest["apiVersion"]}"\n'
            "ensure CRDs are installed first"
        )
    namespace = None
    if resource.namespaced:
        namespace = meta.get("namespace") or session.namespace
        _check_namespace(session, namespace)
        meta["namespace"] = namespace
    else:
        meta.pop("namespace", None)
    return Info(resource, meta.get("name", ""), namespace, manifest, source)


def _check_namespace(session: Session, namespace: str | None) -> None:
    if namespace and session.options.namespace and namespace != session.options.namespace:
        raise CliError(
            f'the namespace from the provided object "{namespace}" does not match the namespace '
            f"\"{session.options.namespace}\". You must pass '--namespace={namespace}' to perform this operation."
        )

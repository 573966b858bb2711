"""The options that requests carry in their query string, as pydantic models with upstream's names.

Values are converted as Go's query decoder converts them, and a bad one raises upstream's 400, not a
``ValidationError``. The handlers validate combinations of options.

Upstream: ``metav1.ListOptions``, ``corev1.PodLogOptions`` and their siblings.
"""

import functools
from typing import Annotated, ClassVar, Self

from pydantic import BaseModel, BeforeValidator, ConfigDict, Field
from pydantic.alias_generators import to_camel

from minik8s.apimachinery import errors, meta
from minik8s.apiserver.request import Request, parse_bool, parse_int

GoBool = Annotated[bool, BeforeValidator(parse_bool)]
GoInt = Annotated[int | None, BeforeValidator(parse_int)]


def _checked_time(text: str) -> str:
    """Return an RFC 3339 time or an empty value as it is. Raise 400 for anything else."""
    try:
        if text:
            meta.parse_time(text)
    except ValueError:
        quoted = errors.quote(text)
        layout = errors.quote("2006-01-02T15:04:05Z07:00")
        raise errors.bad_request(f'parsing time {quoted} as {layout}: cannot parse {quoted} as "2006"') from None
    return text


class QueryOptions(BaseModel):
    """The base class of the models of query parameters. Unknown parameters are ignored. A parameter that occurs several
    times keeps only one value, unless ``repeated`` lists it.
    """

    # Validators are built on first use: many servers never see some of the options.
    model_config = ConfigDict(alias_generator=to_camel, frozen=True, defer_build=True)
    #: The parameters whose values are all kept.
    repeated: ClassVar[tuple[str, ...]] = ()

    @classmethod
    def from_request(cls, request: Request) -> Self:
        """Parse the request's query string into these options. Raise 400 if a numeric parameter is not an integer."""
        if not request.query:
            return cls._defaults()
        lists = {name: request.query_all(name) for name in cls.repeated}
        return cls.model_validate(request.query | lists)

    @classmethod
    @functools.cache
    def _defaults(cls) -> Self:
        """Return the options of a request without a query. Models are immutable, so one serves all such requests."""
        return cls.model_validate({})


class TableOptions(QueryOptions):
    """How much of each object a ``Table`` response includes."""

    include_object: str = ""


class GetOptions(TableOptions):
    """The options of a get."""

    resource_version: str = ""


class SelectorOptions(QueryOptions):
    """The selectors of a list, watch or deletecollection."""

    label_selector: str = ""
    field_selector: str = ""


class ListOptions(GetOptions):
    """The version and paging options of a list or deletecollection."""

    resource_version_match: str = ""
    timeout_seconds: GoInt = None
    limit: GoInt = None
    continue_token: str = Field("", alias="continue")


class WatchOptions(GetOptions):
    """The part of upstream's ``ListOptions`` that applies to a watch."""

    timeout_seconds: GoInt = None
    allow_watch_bookmarks: GoBool = False
    send_initial_events: GoBool | None = None


class WriteOptions(QueryOptions):
    """The query parameters of a create, update or patch: upstream's ``CreateOptions``, ``UpdateOptions`` and
    ``PatchOptions`` in one model.
    """

    repeated = ("dryRun",)

    dry_run: tuple[str, ...] = ()
    field_manager: str = ""
    field_validation: str = ""
    force: GoBool | None = None


class DeleteOptions(QueryOptions):
    """The options of a delete that has no body. ``uid`` and ``resource_version`` are its preconditions."""

    grace_period_seconds: GoInt = None
    uid: str = ""
    resource_version: str = ""
    propagation_policy: str | None = None
    orphan_dependents: GoBool | None = None
    ignore_store_read_error_with_cluster_breaking_potential: GoBool = False


class PodLogOptions(QueryOptions):
    """The options of ``pods/log``. They are in upstream's order, because only the first bad value is reported."""

    container: str = ""
    follow: GoBool = False
    previous: GoBool = False
    since_seconds: GoInt = None
    since_time: Annotated[str, BeforeValidator(_checked_time)] = ""
    timestamps: GoBool = False
    tail_lines: GoInt = None
    limit_bytes: GoInt = None
    stream: str | None = None


class PodStreamOptions(QueryOptions):
    """The query parameters of exec, attach and port-forward: upstream's ``PodExecOptions``, ``PodAttachOptions`` and
    ``PodPortForwardOptions`` in one model.
    """

    repeated = ("command", "ports")

    container: str | None = None
    command: tuple[str, ...] = ()
    stdin: GoBool = False
    stdout: GoBool = False
    stderr: GoBool = False
    tty: GoBool = False
    ports: tuple[str, ...] = ()

    @property
    def each_port(self) -> list[str]:
        """Return the ports one by one: each ``ports`` parameter is a comma-separated list."""
        return [port for port_list in self.ports for port in port_list.split(",")]

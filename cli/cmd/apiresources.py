"""``mk8s api-resources`` and ``api-versions``. Upstream: ``kubectl/pkg/cmd/apiresources``."""

from operator import attrgetter

from minik8s.cli import flags
from minik8s.cli.command import declare
from minik8s.cli.flaggroups import GlobalOptions, NoHeadersFlags
from minik8s.cli.util.discovery import ApiResource
from minik8s.cli.util.errors import CliError
from minik8s.cli.util.restmapper import preferred_versions
from minik8s.cli.util.session import Session
from minik8s.cli.util.terminal import columns

#: The order of the resources, by ``--sort-by``.
_SORT_KEYS = {"": attrgetter("group", "plural"), "name": attrgetter("plural"), "kind": attrgetter("kind")}


class ApiResourcesOptions(NoHeadersFlags):
    api_group: str = flags.string("list only the resources of this API group")
    cached: bool = flags.boolean("use the discovery cache instead of querying the server")
    categories: list[str] = flags.string_slice("list only the resources in these categories")
    namespaced: bool = flags.boolean(
        "if set, list only namespaced (true) or only cluster-scoped (false) resources", default=True
    )
    output: str = flags.string("output format: wide or name", short="o")
    sort_by: str = flags.string("sort by name or kind")
    verbs: list[str] = flags.string_slice("list only the resources that support all of these verbs")


@declare("api-resources", ApiResourcesOptions)
async def api_resources(session: Session, options: ApiResourcesOptions) -> int:
    resources = preferred_versions(await session.mapper.resources(fresh=not options.cached))
    if options.output not in ("", "wide", "name"):
        raise CliError(f"--output {options.output} is not available")
    if options.sort_by not in _SORT_KEYS:
        raise CliError("--sort-by accepts only name or kind")
    resources = [resource for resource in resources if _is_selected(resource, options)]
    resources.sort(key=_SORT_KEYS[options.sort_by])

    if options.output == "name":
        for resource in resources:
            print(f"{resource.plural}.{resource.group}" if resource.group else resource.plural)
        return 0
    is_wide = options.output == "wide"
    header = ["NAME", "SHORTNAMES", "APIVERSION", "NAMESPACED", "KIND"]
    if is_wide:
        header += ["VERBS", "CATEGORIES"]
    rows = [_row(resource, is_wide) for resource in resources]
    columns(rows, header=None if options.no_headers else header)
    return 0


def _is_selected(resource: ApiResource, options: ApiResourcesOptions) -> bool:
    if "namespaced" in options.given and resource.namespaced != options.namespaced:
        return False
    if "api-group" in options.given and resource.group != options.api_group:
        return False
    return set(options.verbs) <= set(resource.verbs) and set(options.categories) <= set(resource.categories)


def _row(resource: ApiResource, is_wide: bool) -> list[str]:
    namespaced = str(resource.namespaced).lower()
    row = [resource.plural, ",".join(resource.short_names), resource.api_version, namespaced, resource.kind]
    if is_wide:
        row += [",".join(resource.verbs), ",".join(resource.categories)]
    return row


@declare("api-versions", GlobalOptions)
async def api_versions(session: Session, options: GlobalOptions) -> int:
    for api_version in sorted({resource.api_version for resource in await session.mapper.resources(fresh=True)}):
        print(api_version)
    return 0

"""``mk8s cluster-info`` and its ``dump`` of objects, events and logs. Upstream: ``kubectl/pkg/cmd/clusterinfo``."""

import contextlib
import io
import sys
from pathlib import Path

from minik8s.apimachinery.meta import Object, ReadOnlyObject
from minik8s.cli import flags
from minik8s.cli.command import declare
from minik8s.cli.flaggroups import AllNamespacesFlags, GlobalOptions, PodRunningTimeoutFlags, PrintFlags
from minik8s.cli.printers import printing
from minik8s.cli.util.errors import CliError
from minik8s.cli.util.session import Session, pretty_json
from minik8s.kubeclient.rest import ApiError

_KINDS = (
    ("v1", "events"), ("v1", "replicationcontrollers"), ("v1", "services"), ("apps/v1", "daemonsets"),
    ("apps/v1", "deployments"), ("apps/v1", "replicasets"), ("v1", "pods"),
)  # fmt: skip


class ClusterInfoDumpOptions(AllNamespacesFlags, PrintFlags, PodRunningTimeoutFlags):
    namespaces: list[str] = flags.string_slice("namespaces to export (default: the current one and kube-system)")
    output: str = flags.string("output format: json or yaml", default="json", short="o")
    output_directory: str = flags.string("write files below this directory instead of to standard output")
    pod_running_timeout: float = flags.duration(
        "accepted for compatibility; pods that are not running have no log", default="20s"
    )


@declare("cluster-info dump", ClusterInfoDumpOptions, examples="mk8s cluster-info dump --output-directory=/tmp/cluster")
async def dump(session: Session, options: ClusterInfoDumpOptions) -> int:
    """Dump the nodes, and the workloads, events and pod logs of the selected namespaces."""
    if options.output not in ("json", "yaml"):
        raise CliError("--output must be 'yaml' or 'json'")
    _dump_object(options, "nodes", await session.client.resource("v1", "nodes").list())
    namespaces = options.namespaces or list(dict.fromkeys(("kube-system", session.namespace)))
    if options.all_namespaces:
        listed = await session.client.resource("v1", "namespaces").list()
        namespaces = [item["metadata"]["name"] for item in listed["items"]]

    for namespace in namespaces:
        lists = {}
        for api_version, plural in _KINDS:
            lists[plural] = await session.client.resource(api_version, plural).list(namespace)
            _dump_object(options, f"{namespace}/{plural}", lists[plural])
        for pod in lists["pods"]["items"]:
            await _dump_logs(session, options, namespace, pod)
    if options.output_directory not in ("", "-"):
        print(f"Cluster info dumped to {options.output_directory}")
    return 0


def _dump_object(options: ClusterInfoDumpOptions, name: str, obj: ReadOnlyObject) -> None:
    if not options.show_managed_fields:
        for item in obj["items"]:
            item["metadata"].pop("managedFields", None)
    if options.template and "output" not in options.given:
        with contextlib.redirect_stdout(io.StringIO()) as rendered:
            printing.print_with_flags(options, [dict(obj)], [], as_list=False)
        text = rendered.getvalue()
    else:
        text = printing.dump_yaml(obj) if options.output == "yaml" else pretty_json(obj, sort=False) + "\n"
    _dump_text(options, f"{name}.{options.output}", text)


def _dump_text(options: ClusterInfoDumpOptions, name: str, text: str) -> None:
    """Write text to the file ``name`` in ``--output-directory``, or to standard output without that flag."""
    if options.output_directory in ("", "-"):
        sys.stdout.write(text)
        return
    path = Path(options.output_directory, name)
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)


async def _dump_logs(session: Session, options: ClusterInfoDumpOptions, namespace: str, pod: Object) -> None:
    name = pod["metadata"]["name"]
    path = session.client.resource("v1", "pods").path(namespace, name, "log")
    text = ""
    for container in [*(pod["spec"].get("initContainers") or []), *pod["spec"]["containers"]]:
        text += f"==== START logs for container {container['name']} of pod {namespace}/{name} ====\n"
        try:
            response = await session.client.request("GET", path, params={"container": container["name"]})
            text += response.content.decode(errors="replace")
        except ApiError as error:
            text += f"Request log error: {error}\n"
        text += f"==== END logs for container {container['name']} of pod {namespace}/{name} ====\n"
    _dump_text(options, f"{namespace}/{name}/logs.txt", text)


@declare("cluster-info", GlobalOptions)
async def cluster_info(session: Session, options: GlobalOptions) -> int:
    await session.client.json("GET", "/version")
    print(f"Kubernetes control plane is running at {session.config.server}")
    print("\nTo further debug and diagnose cluster problems, use 'mk8s cluster-info dump'.")
    return 0

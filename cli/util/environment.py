"""The environment of the programs that ``mk8s`` starts, in which kubectl reaches the cluster that ``mk8s`` acts on."""

import contextlib
import json
import os
import tempfile
from collections.abc import Iterator
from pathlib import Path

from minik8s.cli.flaggroups import GlobalOptions
from minik8s.cli.util.errors import CliError
from minik8s.cli.util.session import target_of
from minik8s.cluster.state.home import write
from minik8s.cluster.state.target import Target
from minik8s.kubeclient.config.environment import refusing_kubeconfig
from minik8s.util.host import roots


def environment(options: GlobalOptions) -> dict[str, str]:
    """Return our environment, with ``$KUBECONFIG`` set to the file that these options select."""
    return _naming(_target_or_refusal(options))


@contextlib.contextmanager
def environment_with_context(options: GlobalOptions) -> Iterator[dict[str, str]]:
    """Yield :func:`environment`. With a context, ``$KUBECONFIG`` starts with a temporary file that selects it."""
    target = _target_or_refusal(options)
    variables = _naming(target)
    if not target.context:
        yield variables
        return
    with tempfile.NamedTemporaryFile("w", prefix="mk8s-context-") as file:
        json.dump({"apiVersion": "v1", "kind": "Config", "current-context": target.context}, file)
        file.flush()
        files = variables.get("KUBECONFIG") or os.path.expanduser("~/.kube/config")
        yield variables | {"KUBECONFIG": os.pathsep.join([file.name, files])}


def _naming(target: Target) -> dict[str, str]:
    return {**os.environ, "KUBECONFIG": os.path.abspath(target.kubeconfig)} if target.kubeconfig else dict(os.environ)


def _target_or_refusal(options: GlobalOptions) -> Target:
    """Resolve the cluster. If that fails, return a kubeconfig that prints why, since the program may need none."""
    try:
        return target_of(options)
    except CliError as error:
        path = Path(roots.current(), ".no-cluster")
        path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        write(path, refusing_kubeconfig(f"mk8s: {error}"))
        return Target(kubeconfig=str(path))

"""Installs minik8s with pip as a new plain user, and uses it as the manual says: ``.ci/run pip``.

    python -m tests.pip_user [--python 3.15] [--source wheel|clone|git]

The user tests the example operator, whose CRD gets a CEL rule, and runs the first example. The first tests run under
xdist, so that several processes want the environment of ``mk8s`` at once. The clone has the last commit.
"""

import argparse
import re
import shutil
import signal
import subprocess
import sys
import urllib.request
from pathlib import Path

from tests.production import recording_server
from tests.readme_user import User, new_user

_SCHEMA = "              required: [text]\n"
_RULE = "              x-kubernetes-validations: [{rule: self.text != 'rude', message: be polite}]\n"
_TESTS = """
import sys

import pytest

from minik8s.kubeclient import ApiError


def test_the_rule_holds(greeter):
    with pytest.raises(ApiError, match="be polite"):
        greeter(text="rude")


def test_a_program_runs_on_our_python(cluster):
    with cluster.run_program(["python3", "-c", "import sys; print(sys.prefix)"], ready=sys.prefix):
        assert "minik8s.cluster" not in sys.modules


def test_a_kustomization_is_built(cluster, namespace, tmp_path):
    (tmp_path / "kustomization.yaml").write_text("configMapGenerator: [{name: built, literals: [a=b]}]")
    assert [built["data"] for built in cluster.apply(tmp_path)] == [{"a": "b"}]
"""


def requirement(user: User, source: str) -> str:
    """Return what the user gives to pip."""
    if source == "wheel":
        build = [sys.executable, "-m", "build", "--no-isolation", "--wheel", f"--outdir={user.home}", user.clone]
        subprocess.run(build, check=True, stdout=subprocess.DEVNULL)
        return str(next(user.home.glob("*.whl")))
    return f"git+{user.clone.as_uri()}" if source == "git" else str(user.clone)


def write_project(user: User) -> Path:
    project = shutil.copytree(user.clone / "examples/operator", user.home / "operator")
    crd = project / "deploy/crd.yaml"
    crd.write_text(crd.read_text().replace(_SCHEMA, _SCHEMA + _RULE))
    (project / "tests/test_installation.py").write_text(_TESTS)
    return project


def run_first_example(user: User, activated: str) -> None:
    try:
        output = user.run(f"{activated} mk8s up -f examples/01-hello.yaml")
        without_proxy = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with without_proxy.open(re.search(r"service \S+ answers at (\S+)", output)[1], timeout=60) as page:
            print(page.read().decode())
    finally:
        user.run(f"{activated} mk8s down --purge")


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m tests.pip_user")
    parser.add_argument("--python", default="3.15", help="the version of the user's Python")
    parser.add_argument("--source", choices=("wheel", "clone", "git"), default="wheel")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    with new_user() as user, recording_server() as production:
        production.write_kubeconfig(user.home / ".kube/config")
        project = write_project(user)
        ours = requirement(user, options.source)
        subprocess.run(["chown", "--recursive", f"{user.name}:", user.home], check=True)
        activated = 'env PATH="$HOME/venv/bin:$PATH" MK8S_TIMEOUT_SCALE=4'
        user.run(f"python{options.python} -m venv ~/venv")
        pip = "pip install --quiet --no-compile --only-binary :all:"
        user.run(f"{activated} {pip} {ours} pytest-xdist kopf lightkube")
        output = user.run(f"{activated} pytest -q -n 2 {project}")
        output += user.run(f"{activated} pytest -q {project} -k test_the_rule_holds")
        run_first_example(user, activated)
    installations = output.count("this happens once")
    if installations != (options.python != "3.14"):
        sys.exit(f"error: on Python {options.python}, mk8s made its environment {installations} times")
    if production.requests:
        sys.exit(f"error: the user's own cluster received: {'; '.join(production.requests)}")


if __name__ == "__main__":
    main()

"""Runs a release, and keeps what it has stored for :mod:`.test_stored`. Run it as root, once for each release:

    sudo .venv/bin/python -m tests.cluster.migrations.record 0.7.0 9d47211b

The archive in ``stored/`` has the directory of the stopped cluster without its logs, a backup if the release can save
one, and the objects as that release served them. The keys in it have protected nothing else.
"""

import json
import os
import subprocess
import sys
import tarfile
import tempfile
from pathlib import Path

from tests.cluster.migrations import application
from tests.e2e.running import ROOT, Running, eventually

STORED = Path(__file__).with_name("stored")
CLUSTER = "stored"
#: Logs and what the host image has copied from this machine.
_LEFT_OUT = ("logs/*", ".images/*")


class Release(Running):
    """A cluster of another commit's code, on today's dependencies."""

    def __init__(self, commit, scratch):
        super().__init__(scratch / "home", CLUSTER)
        self._code = scratch / "code"
        self._code.mkdir()
        files = subprocess.check_output(["git", "archive", commit, ":!tests", ":!docs"], cwd=ROOT)
        subprocess.run(["tar", "-x", "-C", self._code], input=files, check=True)
        self._environment = {"PATH": os.environ["PATH"], "HOME": str(scratch), "MK8S_HOME": str(self.parent)}

    def mk8s(self, *arguments, check=True):
        module = "minik8s" if (self._code / "minik8s").exists() else "cli"
        environment = self._environment | {"PYTHONPATH": str(self._code)}
        command = [sys.executable, "-P", "-m", module, *arguments]
        done = subprocess.run(command, env=environment, capture_output=True, text=True)
        assert not (check and done.returncode), f"{done.stdout}{done.stderr}\n{self.logs()}"
        return done

    def has_backups(self):
        return "backup" in self.mk8s("--help").stdout


def _fill(cluster):
    """Start the application, and return its manifest."""
    manifest = application.manifest(has_claims="standard" in cluster.kubectl_run("get", "sc", check=False).stdout)
    application.apply(cluster, [{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": application.NAMESPACE}}])
    if "apiextensions.k8s.io/v1" in cluster.kubectl("api-versions"):
        application.apply(cluster, [application.DEFINITION])
        eventually(lambda: application.kubectl(cluster, "get", "toys") == "", "the definition is served")
        manifest.append(application.TOY)
    application.apply(cluster, manifest)
    application.await_pods(cluster)
    write = f"printf %s '{application.NOTE}' >/mnt/data/note"
    application.kubectl(cluster, "exec", "deployment/store", "--", "sh", "-c", write)
    return manifest


def _without_machine(member):
    return None if any(map(Path(member.name).match, _LEFT_OUT)) else member


def record(name, commit):
    with tempfile.TemporaryDirectory(prefix="mk8s-recorded-", dir="/var/tmp") as folder:
        scratch = Path(folder)
        cluster = Release(commit, scratch)
        try:
            cluster.up()
            manifest = _fill(cluster)
            facts = {"commit": commit, "manifest": manifest, "objects": application.objects(cluster, manifest)}
            (scratch / "facts.json").write_text(json.dumps(facts, indent=1))
        finally:
            cluster.mk8s("down", "--name", CLUSTER)
        with tarfile.open(STORED / f"{name}.tar.xz", "w:xz") as archive:
            archive.add(scratch / "facts.json", "facts.json")
            archive.add(cluster.home.path, CLUSTER, filter=_without_machine)
            if cluster.has_backups():
                cluster.mk8s("backup", "save", str(scratch / "backup.tgz"), "--name", CLUSTER)
                archive.add(scratch / "backup.tgz", "backup.tgz")
        cluster.mk8s("down", "--name", CLUSTER, "--purge")


if __name__ == "__main__":
    record(*sys.argv[1:])

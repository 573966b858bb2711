"""A simulated machine with one user, who has a clone on the ``PATH`` and a production cluster in the kubeconfig."""

import contextlib
import os
import re
import shutil
import subprocess
import sys
import time

import psutil

from minik8s.util.linux.netns import entered
from tests.e2e.plain_user import OWN_ETC
from tests.e2e.running import ROOT
from tests.production import recording_server
from tests.waiting import holds

_SYSTEM_STATE = """
ip -o link | cut -d: -f2; ip -4 route; ip rule
iptables-save | grep -v -e '^[#*]' -e '^COMMIT' -e '^:[A-Z]* ACCEPT' || true
findmnt --raw --noheadings --output TARGET | grep "^$0/" || true
find /run ! -type d ! -name '*lock'
"""
#: What a user's home holds without a cluster: the record of having had one, locks, and discovery as kubectl caches it.
_LASTING_FILES = re.compile(r"\.kube/config|\.kube/cache/.*|\.mk8s/\.homes|.*[./]lock")


def run(*command, **options):
    """Return the output of a command that must succeed."""
    done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, **options)
    if done.returncode:
        print(done.stdout, done.stderr)
        raise AssertionError(f"{command[-1]} exited with {done.returncode}\n{done.stdout}{done.stderr}")
    return done.stdout


class Machine:
    """A context manager. ``lan`` has the machine ``name``, and the user's home is made beside the clone."""

    def __init__(self, lan, name, clone, *, is_root=True):
        self.address = lan.addresses[name]
        self.network = f"/run/netns/{lan.namespace(name)}"
        self.home = clone.parent / name
        self._clone = clone
        self._enter = lan.on(name)
        self._is_root = is_root
        self._stack = contextlib.ExitStack()

    def __enter__(self):
        with entered(self.network):
            self._production = self._stack.enter_context(recording_server())
        self._kubeconfig = self.home / ".kube/config"
        self._production.write_kubeconfig(self._kubeconfig)
        self._kubeconfig_before = self._kubeconfig.read_text()
        if not self._is_root:
            self._add_plain_user()
        self._state_before = self._system_state()
        return self

    def __exit__(self, *_):
        with self._stack:
            for home in (self.home / ".mk8s", *self.home.glob(".mk8s/.replaced/*")):
                self.shell(f"MK8S_HOME={home} mk8s down --name default --purge || true")
            for process in self._processes():
                with contextlib.suppress(psutil.Error):
                    process.kill()

    def _add_plain_user(self):
        for path in (self.home, self._kubeconfig.parent, self._kubeconfig):
            shutil.chown(path, "nobody", "nogroup")
        scratch = self.home.with_suffix(".mounts")
        scratch.mkdir()
        script = f"{OWN_ETC}echo nobody:2000000000:65536 | tee /etc/subuid /etc/subgid"
        run(*self._enter, "env", f"BASE={sys.base_prefix}", f"CODE={ROOT}", "sh", "-c", script, "sh", scratch)

    def shell(self, script):
        """Run a script as the user, in the clone. None of the suite's settings apply."""
        print(f"{time.strftime('%X')} {self.home.name}$ {script}")
        become = () if self._is_root else ("setpriv", "--reuid=nobody", "--regid=nogroup", "--clear-groups")
        environment = {"HOME": str(self.home), "PATH": f"{self._clone}:{os.environ['PATH']}", "LANG": "C.UTF-8"}
        return run(*self._enter, *become, "env", f"--chdir={self._clone}", "sh", "-ec", script, env=environment)

    def logs(self):
        """Return the end of every log."""
        files = sorted(self.home.glob(".mk8s/default/logs/*.log"))
        return run("tail", "--lines=15", "--verbose", *files) if files else ""

    def _system_state(self):
        return run(*self._enter, "sh", "-ec", _SYSTEM_STATE, self.home).splitlines()

    def _processes(self):
        """Return the processes that name the user's home, and their descendants."""
        found = set()
        for process in psutil.process_iter():
            with contextlib.suppress(psutil.Error):
                has_home = process.environ().get("HOME") == str(self.home)
                if has_home or f"{self.home}/" in " ".join(process.cmdline()):
                    found |= {process, *process.children(recursive=True)}
        return found

    @contextlib.contextmanager
    def purging(self):
        """Assert that nothing of the running cluster is left after the block."""
        processes = self._processes()
        assert processes
        yield

        def assert_processes_have_ended():
            assert [process for process in processes | self._processes() if _is_alive(process)] == []

        holds(assert_processes_have_ended)
        assert self._system_state() == self._state_before
        self.shell("mk8s image prune")  # the cache of pulled layers outlasts a cluster
        files = [str(path.relative_to(self.home)) for path in self.home.rglob("*") if not path.is_dir()]
        assert [name for name in files if not _LASTING_FILES.fullmatch(name)] == []
        assert not (self.home / ".mk8s/default").exists()
        assert self._kubeconfig.read_text() == self._kubeconfig_before
        assert self._production.requests == []


def _is_alive(process):
    try:
        return process.is_running() and process.status() != psutil.STATUS_ZOMBIE
    except psutil.NoSuchProcess:
        return False

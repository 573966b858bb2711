"""Runs the README's two commands, word for word, as a new plain user in a fresh clone: ``.ci/run user``.

The user's kubeconfig names a recording server, which stands for a production cluster and must get no request. The
cluster of the first command keeps running while the second one tests, as it does for a reader. The clone has the
last commit, so uncommitted changes are not tested.
"""

import contextlib
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import urllib.request
from collections.abc import Iterator
from pathlib import Path

import psutil

from minik8s.checkout import ROOT
from tests.docs.output import examples
from tests.production import recording_server
from tests.runner import prerequisites

#: How this machine reaches its package registries. A login would get nothing else from root's environment.
_INHERITED = re.compile(r"(PIP|UV|SSL_CERT)_\w+|\w+_CA_BUNDLE|\w+_proxy|\w+_PROXY|LANG")
_USERS_PATH = ("/usr/local/bin", "/usr/bin", "/bin")
#: What root's run of the same tests covers: a plain user lacks root, and root's programs on the PATH.
_COVERED_BY_ROOT = re.compile(r"needs root on Linux|needs the executable (conntrack|ip6?tables|mke2fs|nft)")


def commands(readme: str) -> tuple[str, str]:
    """Return the README's first command, which starts a cluster, and its test command."""
    found = re.findall(r"(?m)^\./mk8s [^#\n]*[^#\s]", readme)
    return found[0], next(command for command in found if command.startswith("./mk8s test"))


def unexpected_skips(output: str) -> list[str]:
    reasons = re.findall(r"(?m)^\d+ skipped: (.*)", output)
    return [reason for reason in reasons if not _COVERED_BY_ROOT.fullmatch(reason)]


class User:
    def __init__(self, name: str, home: Path) -> None:
        self.name = name
        self.home = home
        self.clone = home / "minik8s"
        pythons = [] if sys.base_prefix == "/usr" else [f"{sys.base_prefix}/bin"]
        self._environment = {name: value for name, value in os.environ.items() if _INHERITED.fullmatch(name)}
        self._environment |= {"HOME": str(home), "USER": name, "LOGNAME": name, "SHELL": "/bin/sh"}
        self._environment["PATH"] = os.pathsep.join([f"{home}/.local/bin", *pythons, *_USERS_PATH])

    def run(self, command: str) -> str:
        """Run a command in the clone, show its output as it comes, and return it. Exits if the command fails."""
        print(f"{self.name}$ {command}", flush=True)
        output = b""
        with subprocess.Popen(
            ["/bin/sh", "-c", f"exec {command}"],
            cwd=self.clone,
            env=self._environment,
            user=self.name,
            group=self.name,
            extra_groups=[],
            umask=0o002,  # that of a login on Debian 13 or Ubuntu; root's run has 022
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
        ) as process:
            try:
                while chunk := process.stdout.read1():
                    output += chunk
                    sys.stdout.buffer.write(chunk)
                    sys.stdout.buffer.flush()
            except BaseException:
                process.terminate()
                process.communicate()
                raise
        if process.returncode:
            sys.exit(f"error: for a plain user, {command} exits with {process.returncode}")
        return output.decode(errors="replace")


def _end_compiler(home: Path) -> None:
    """Kill the user's background compiler, which would go on writing into a home that is being removed."""
    for process in psutil.process_iter(["cmdline"]):
        words = process.info["cmdline"] or []
        if any(word.startswith(f"{home}/") and word.endswith("installer/bytecode.py") for word in words):
            with contextlib.suppress(psutil.NoSuchProcess):
                process.kill()


@contextlib.contextmanager
def new_user() -> Iterator[User]:
    """Yield a user with a clone and the pinned kubectl, and remove both afterwards."""
    with tempfile.TemporaryDirectory(prefix="mk8s-reader-", dir="/var/tmp") as home:
        user = User(f"mk8s-reader-{os.getpid()}", Path(home))
        subprocess.run(["useradd", "--user-group", "--no-create-home", f"--home-dir={home}", user.name], check=True)
        try:
            trust = ("--upload-pack", "git -c safe.directory='*' upload-pack")  # under sudo, the clone is not root's
            subprocess.run(["git", "clone", "--quiet", "--no-local", *trust, ROOT, user.clone], check=True)
            (user.home / ".local/bin").mkdir(parents=True)
            shutil.copy(prerequisites.TOOLS / "kubectl", user.home / ".local/bin")
            yield user
        finally:
            _end_compiler(user.home)
            subprocess.run(["userdel", "--force", user.name], check=True)


def main() -> None:
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    with new_user() as user, recording_server() as production:
        production.write_kubeconfig(user.home / ".kube/config")
        subprocess.run(["chown", "--recursive", f"{user.name}:", user.home], check=True)
        readme = (user.clone / "README.md").read_text()
        start, test = commands(readme)
        try:
            output = user.run(start)
            if missing := examples(readme)[0].missing(output):
                sys.exit(f"error: {start} does not print what the README shows: {missing}")
            skips = unexpected_skips(user.run(test))
            without_proxy = urllib.request.build_opener(urllib.request.ProxyHandler({}))
            with without_proxy.open(re.search(r"service \S+ answers at (\S+)", output)[1], timeout=60) as page:
                print(page.read().decode())
        finally:
            user.run("./mk8s down --purge")
    if skips:
        sys.exit(f"error: a plain user's tests skip: {'; '.join(skips)}")
    if production.requests:
        sys.exit(f"error: the user's own cluster received: {'; '.join(production.requests)}")


if __name__ == "__main__":
    main()

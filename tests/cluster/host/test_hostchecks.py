"""The host checks, as ``mk8s doctor`` and ``mk8s up`` print them on machines imitated by namespaces."""

import os
import subprocess
import sys

import pytest

from minik8s.cli.local import doctor
from minik8s.cluster.host import hostchecks, remedies
from minik8s.cluster.operations import up
from minik8s.cluster.providers.compose import provision
from minik8s.cluster.state.spec import Spec
from minik8s.componentbase import optional
from tests.e2e.running import ROOT

pytestmark = [pytest.mark.root, pytest.mark.binary("unshare", "ip", "iptables")]

#: With a process namespace too, so that nothing outlives the command.
ISOLATED = ("unshare", "--net", "--cgroup", "--pid", "--kill-child", "--mount-proc")
#: A machine that has everything. A test's script changes it, and may set ``become``: what goes before the command.
MACHINE = """set -e
ip link set lo up; mount -t tmpfs run /run
hide() { for name; do ! found=$(command -v "$name") || mount --bind /dev/null "$(realpath "$found")"; done; }
put() { file=$(mktemp -p /run); printf "$2" >"$file"; mount --bind "$file" "$1"; }
cgroup2() { umount -l /sys/fs/cgroup; mount -t cgroup2 none /sys/fs/cgroup; }
user() { become="unshare --user --map-user=1000 --map-group=1000"; }
# Only the user's own namespace can be created.
confined() {
    echo 'echo 1 >/proc/sys/user/max_user_namespaces; exec unshare -U --map-user=1000 --map-group=1000 "$@"' >/run/become
    become="unshare --user --map-root-user sh /run/become"
}
apparmor() {
    mkdir -p /run/kernel/random; mount --bind /proc/sys/kernel/random /run/kernel/random
    echo 1 >/run/kernel/apparmor_restrict_unprivileged_userns; mount --rbind /run/kernel /proc/sys/kernel; confined
}
real=$(realpath -m /etc/resolv.conf); [ -e "$real" ] || { mkdir -p "${real%/*}"; touch "$real"; }  # a link into /run
put /etc/resolv.conf 'nameserver 192.0.2.53'
"""


@pytest.fixture
def python_on(tmp_path):
    def run(script, *arguments, stdin=subprocess.DEVNULL):
        shell = ["sh", "-c", f'{MACHINE}{script}\nexec $become "$@"', "sh"]
        inherited = {name: value for name, value in os.environ.items() if not name.startswith(("DOCKER_", "PYTEST_"))}
        done = subprocess.run(
            [*ISOLATED, *shell, sys.executable, *arguments],
            env={**inherited, "MK8S_HOME": str(tmp_path / "home"), "PYTHONPATH": str(ROOT)},
            cwd=tmp_path,
            stdin=stdin,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=120,
            check=False,
        )
        assert "Traceback" not in done.stdout or "pytest" in arguments, done.stdout
        return done.returncode, done.stdout

    return run


@pytest.fixture
def mk8s_on(python_on):
    return lambda script, *arguments: python_on(script, "-m", "minik8s.cli", *arguments)


def test_doctor_passes_on_a_complete_host_and_creates_nothing(mk8s_on, tmp_path):
    code, said = mk8s_on("cgroup2; put /sys/fs/cgroup/cgroup.controllers 'cpu memory pids'", "doctor", "--strict")
    assert (code, said.splitlines()[-1]) == (0, "mk8s up has all that it needs here"), said
    assert not (tmp_path / "home").exists()


@pytest.mark.parametrize(
    ("script", "check", "condition", "lost", "fix"),
    [
        ("hide iptables", "iptables", "iptables is missing", "NetworkPolicies", "apt-get install -y iptables"),
        ("PATH=/usr/bin", "iptables", "iptables is not on PATH", "NetworkPolicies", '"$PATH:/usr/sbin"'),
        (
            "cgroup2; put /sys/fs/cgroup/cgroup.controllers 'cpu pids'",
            "cgroup controllers",
            "no cgroup controller for memory",
            "memory limits",
            "cgroup_enable=memory",
        ),
        (
            "put /etc/resolv.conf 'nameserver 127.0.0.53'",
            "resolver",
            "no DNS server listens on 127.0.0.53",
            "registries",
            "systemctl restart systemd-resolved",
        ),
        ("put /etc/resolv.conf 'nameserver 2001:db8::1'", "resolver", "IPv6 servers only", "registries", "IPv4"),
        (
            "user; hide newuidmap; put /etc/subuid 'other:100000:65536'; put /etc/subgid ''",
            "subordinate ids",
            "newuidmap is missing, and /etc/subuid",
            "switch users",
            "install -y uidmap && sudo usermod --add-subuids 165536-231071",
        ),
        ("user; cgroup2", "systemd delegation", "limits need systemd", "memory limits", "sudo mk8s up"),
        (
            "user; cgroup2; put /sys/fs/cgroup/cgroup.controllers 'cpu memory pids'; mkdir -p /run/systemd/system",
            "systemd delegation",
            "no systemd user manager",
            "memory limits",
            "loginctl enable-linger",
        ),
        ("confined", "user namespaces", "user namespaces are not allowed", "no volume", "sudo mk8s up"),
        ("confined", "node network", "does not let users make", "no cluster DNS", "sudo mk8s up"),
    ],
    ids=lambda value: value if len(value) < 20 else "",
)
def test_doctor_names_the_condition_the_loss_and_the_fix(mk8s_on, script, check, condition, lost, fix):
    code, said = mk8s_on(script, "doctor")
    assert f"warning  {check}\n" in said, said
    first, second, *_ = said.partition(f"warning  {check}\n")[2].splitlines()
    assert condition in first
    assert lost in first
    assert fix in second.partition("fix: ")[2]
    assert code == 0


def test_strict_doctor_fails_on_a_warning(mk8s_on):
    assert mk8s_on("hide iptables", "doctor", "--strict")[0] == 1


@pytest.mark.parametrize("command", ["doctor", "up"])
@pytest.mark.parametrize(
    ("runtime", "message"), [("docker", "no Docker engine answers"), ("containerd", "install -y containerd")]
)
def test_a_missing_engine_is_an_error(mk8s_on, command, runtime, message):
    code, said = mk8s_on("hide containerd", command, "--runtime", runtime)
    assert code == 1
    assert message in said


@pytest.mark.parametrize("command", ["doctor", "up", "with -- true", "pytest"])
def test_apparmors_restriction_is_refused_with_the_remedies(mk8s_on, python_on, tmp_path, command):
    if command == "pytest":
        (tmp_path / "test_it.py").write_text("def test_it(cluster): ...\n")
        code, said = python_on("apparmor", "-m", "pytest", "-q", "--tb=short", "-p", "no:cacheprovider", "test_it.py")
    else:
        code, said = mk8s_on("apparmor", *command.split())
    assert code == 1, said
    assert "AppArmor forbids user namespaces" in said
    assert "no image from a registry runs, no volume can be mounted" in said
    assert "fix: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0\n" in said
    assert "mk8s doctor --apparmor-profile" in said
    assert not list(tmp_path.rglob("cluster.json"))


#: A sudo that runs nothing. It records its arguments and its input, and exits with a given code.
SUDO = """apparmor; mkdir /run/bin; PATH=/run/bin:$PATH
printf '#!/bin/sh\\n{ echo "sudo $*"; cat; } >>%%s/sudo.log; exit %d' "$PWD" >/run/bin/sudo; chmod +x /run/bin/sudo
"""
#: Runs ``mk8s up`` in a terminal, in which the first argument is typed.
IN_TERMINAL = """
import contextlib, os, pty, sys
pid, terminal = pty.fork()
if not pid:
    os.execv(sys.executable, [sys.executable, "-m", "minik8s.cli", "up"])
os.write(terminal, sys.argv[1].encode())
with contextlib.suppress(OSError):
    while output := os.read(terminal, 4096):
        os.write(1, output)
sys.exit(os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]))
"""


@pytest.mark.parametrize(
    ("typed", "sudo_code", "commands", "outcome"),
    [
        ("\n", 0, [], "[y/N] error: "),
        ("y\n", 1, ["sudo apparmor_parser --replace"], "sudo apparmor_parser --replace failed"),
        ("y\n", 0, ["sudo apparmor_parser --replace", "sudo tee /etc/apparmor.d/minik8s"], "still refused"),
    ],
)
def test_in_a_terminal_the_profile_is_installed_only_by_consent(
    python_on, tmp_path, typed, sudo_code, commands, outcome
):
    (tmp_path / "sudo.log").touch()
    code, said = python_on(SUDO % sudo_code, "-c", IN_TERMINAL, typed)
    profile = remedies.apparmor_profile()
    assert (tmp_path / "sudo.log").read_text() == "".join(f"{command}\n{profile}" for command in commands), said
    assert said.count("[y/N]") == 1, said
    assert "profile minik8s" in said
    assert outcome in said  # the last is said by the command's second run, since this sudo changes nothing
    assert code == 1


def test_without_a_terminal_sudo_is_neither_offered_nor_run(python_on, tmp_path):
    (tmp_path / "answer").write_text("y\n")
    with open(tmp_path / "answer") as answer:
        code, said = python_on(SUDO % 0, "-m", "minik8s.cli", "up", stdin=answer)
    assert code == 1
    assert "AppArmor forbids user namespaces" in said
    assert "[y/N]" not in said
    assert not (tmp_path / "sudo.log").exists()


@pytest.mark.parametrize(
    ("check", "has_compose", "code", "summary"),
    [
        ("user namespaces", True, 0, "in Docker"),
        ("user namespaces", False, 1, "will not start"),
        ("firewall", True, 1, "will not start"),
    ],
)
def test_doctor_reports_the_fallback_to_compose(monkeypatch, capsys, check, has_compose, code, summary):
    monkeypatch.setattr(hostchecks, "run", lambda host: [(check, hostchecks.Finding("no", fatal=True))])
    monkeypatch.setattr(up, "_lacks_user_namespaces", lambda: True)
    monkeypatch.setattr(provision, "is_possible", lambda options: has_compose)
    assert doctor.main([]) == code
    assert summary in capsys.readouterr().out.splitlines()[-1]


def test_explicit_runtime_makes_the_apparmor_restriction_a_warning(mk8s_on):
    code, said = mk8s_on("apparmor", "doctor", "--runtime", "native")
    assert code == 0
    assert "warning  user namespaces" in said


def test_the_apparmor_profile_attaches_to_this_python_whatever_its_path(monkeypatch):
    monkeypatch.setattr(sys, "executable", '/opt/my "env"/py*')
    assert 'profile minik8s "/opt/my \\"env\\"/py\\*" flags=(unconfined) {\n  userns,\n}' in remedies.apparmor_profile()


def test_missing_cel_library_is_reported_even_for_a_cluster_with_no_nodes(monkeypatch):
    monkeypatch.setattr(optional, "missing", lambda module: "missing" if module == "cel_expr_python" else "")
    [finding] = hostchecks.findings(hostchecks.Host(Spec("api", nodes=0)))
    assert "validation rules" in finding.lost
    assert "-m pip install cel-expr-python" in finding.fix

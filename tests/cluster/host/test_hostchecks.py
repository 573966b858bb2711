"""The host checks, as ``mk8s doctor`` and ``mk8s up`` print them on machines imitated by namespaces."""

import io
import os
import shutil
import subprocess
import sys
import sysconfig
import venv
import zipfile
from types import SimpleNamespace

import pytest

from minik8s.cli import root
from minik8s.cluster.host import hostchecks, remedies
from minik8s.cluster.host.findings import Finding, Host
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers import placement
from minik8s.cluster.providers.compose import provision
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.util import optional
from minik8s.util.linux import xtables
from tests.e2e.running import ROOT

pytestmark = [pytest.mark.root, pytest.mark.binary("unshare", "ip", "iptables")]
needs_uidmap = pytest.mark.binary("newuidmap")

AS_ROOT = remedies.up_as_root()
CONTAINER = "confined; touch /run/.containerenv"
#: With a process namespace too, so that nothing outlives the command.
ISOLATED = ("unshare", "--net", "--cgroup", "--pid", "--kill-child", "--mount-proc")
#: A machine that has everything. A test's script changes it, and may set ``become``: what goes before the command.
MACHINE = """set -e
ip link set lo up; mount -t tmpfs run /run
hide() {
    for name; do
        for folder in $(echo "$PATH" | tr : ' '); do
            [ ! -f "$folder/$name" ] || mount --bind /dev/null "$(realpath "$folder/$name")"
        done
    done
}
# A kernel whose nf_tables refuses our rules.
no_nftables() {
    mkdir /run/site; export PYTHONPATH=/run/site:$PYTHONPATH
    echo 'from minik8s.util.linux import nfttrial
nfttrial._try_in_new_namespace = lambda version: "Operation not supported"' >/run/site/sitecustomize.py
}
put() { file=$(mktemp -p /run); printf "$2" >"$file"; mount --bind "$file" "$1"; }
cgroup2() { umount -l /sys/fs/cgroup; mount -t cgroup2 none /sys/fs/cgroup; }
user() { become="unshare --user --map-user=1000 --map-group=1000"; }
# A real user, who may read the code. Changes to /etc stay in a layer.
nobody() {
    mkdir /run/upper /run/work /run/nobody; chown nobody /run/nobody; export MK8S_HOME=/run/nobody/home
    mount -t overlay etc -o lowerdir=/etc,upperdir=/run/upper,workdir=/run/work /etc
    echo nobody:2000000000:65536 | tee /etc/subuid >/etc/subgid
    become="setpriv --reuid=nobody --regid=${1-nogroup} --clear-groups"
    become="$become --inh-caps=+dac_read_search --ambient-caps=+dac_read_search"
}
program() { mkdir -p /run/bin; PATH=/run/bin:$PATH; printf '#!/bin/sh\\n%s\\n' "$2" >/run/bin/$1; chmod +x /run/bin/$1; }
# An apt-get whose packages bring back what `hide` has hidden.
apt() {
    engine=$(command -v containerd || true)
    iptables=$(realpath "$(command -v iptables)"); uidmap=$(realpath "$(command -v newuidmap)")
    program apt-get "case \\$3 in iptables) umount $iptables;; uidmap) umount $uidmap;; containerd) umount $engine;; esac"
}
# A nameserver at an address, which answers with a response code. Queries cannot leave this network namespace.
python=$1
dns() {
    export MK8S_DOCTOR_NETWORK=yes; unset HTTPS_PROXY https_proxy ALL_PROXY all_proxy NO_PROXY no_proxy; ip address add $1 dev lo
    "$python" -Sc "import os, socket
server = socket.socket(type=socket.SOCK_DGRAM); server.bind(('$1', 53))
if not os.fork():
    while True:
        query, client = server.recvfrom(512); server.sendto(query[:2] + bytes([129, $2]) + query[4:], client)"
}
# Only the user's own namespace can be created, and this is no container.
confined() {
    [ ! -e /.dockerenv ] || mount --bind /dev/null /.dockerenv; unset KUBERNETES_SERVICE_HOST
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
            timeout=300,
            check=False,
        )
        assert "Traceback" not in done.stdout or "pytest" in arguments, done.stdout
        return done.returncode, done.stdout

    return run


@pytest.fixture
def mk8s_on(python_on):
    return lambda script, *arguments: python_on(script, "-m", "minik8s.cli", *arguments)


def test_doctor_passes_on_a_complete_host_and_creates_nothing(mk8s_on, tmp_path):
    code, said = mk8s_on(
        "dns 192.0.2.53 0; cgroup2; put /sys/fs/cgroup/cgroup.controllers 'cpu memory pids'", "doctor", "--strict"
    )
    assert (code, said.splitlines()[-1]) == (0, "mk8s up has all that it needs here"), said
    assert not (tmp_path / "home").exists()


@pytest.mark.parametrize(
    ("script", "check", "condition", "lost", "fix"),
    [
        (
            "no_nftables; program iptables-restore 'echo Extension conntrack is not supported >&2; exit 4'",
            "iptables",
            "no nftables rules (Operation not supported), and iptables cannot add rules (Extension conntrack is not",
            "NetworkPolicies",
            "",  # it depends on this machine's kernel modules
        ),
        (
            "cgroup2; put /sys/fs/cgroup/cgroup.controllers 'cpu pids'; put /proc/cmdline cgroup_disable=memory",
            "cgroup controllers",
            "no cgroup controller for memory",
            "memory limits",
            "cgroup_enable=memory",
        ),
        (
            "cgroup2; put /sys/fs/cgroup/cgroup.controllers 'memory pids'",
            "cgroup controllers",
            "no cgroup controller for cpu",
            "CPU requests",
            "the cause is unknown",
        ),
        (
            "put /etc/resolv.conf 'nameserver 127.0.0.53'; mkdir -p /run/systemd/system",
            "resolver",
            "no DNS server listens on 127.0.0.53",
            "registries",
            "systemctl restart systemd-resolved",
        ),
        pytest.param(
            "nft 'table ip filter { chain INPUT { type filter hook input priority 0; ct state vmap { invalid: drop }; }; }'"
            "; no_nftables",
            "iptables",
            "is incompatible, use 'nft' tool.)",
            "NetworkPolicies",
            "",
            marks=pytest.mark.binary("nft"),
        ),
        ("mkdir home; mount -t tmpfs -o size=15m home home", "home", "has little room", "may not start", "free some"),
        ("mkdir home; mount -t tmpfs -o nr_inodes=40 home home", "home", "free inodes", "may not start", "free some"),
        ("dns 192.0.2.53 0; export HTTPS_PROXY=127.0.0.1:3128", "proxy", "refused", "pulled", "correct HTTPS_PROXY"),
        ("dns 192.0.2.53 5", "resolver", "192.0.2.53 answers REFUSED", "registries", "unknown"),
        (
            "dns 192.0.2.54 0; echo '\nnameserver 192.0.2.54' >>/etc/resolv.conf",
            "resolver",
            "192.0.2.53 cannot be asked (Network is unreachable)",
            "slow, although 192.0.2.54 answers",
            "unknown",
        ),
        ("put /etc/resolv.conf 'nameserver 2001:db8::1'", "resolver", "IPv6 servers only", "registries", "IPv4"),
        pytest.param("nobody 4242", "subordinate ids", "be mapped (newuidmap: ", "users", "newgrp", marks=needs_uidmap),
        (
            "echo 'echo 0 >/proc/sys/user/max_inotify_instances; exec \"$@\"' >/run/become"
            "; become='unshare --user --map-root-user sh /run/become'",
            "inotify",
            "you have reached fs.inotify.max_user_instances",
            "polls",
            "sysctl -w fs.inotify.max_user_instances=",
        ),
        ("user; cgroup2", "systemd delegation", "limits need systemd", "memory limits", AS_ROOT),
        (
            "user; cgroup2; put /sys/fs/cgroup/cgroup.controllers 'cpu memory pids'; mkdir -p /run/systemd/system",
            "systemd delegation",
            "no systemd user manager",
            "memory limits",
            "loginctl enable-linger",
        ),
        (CONTAINER, "user namespaces", "user namespaces are not allowed", "no volume", AS_ROOT),
        (CONTAINER, "node network", "does not let users make", "no cluster DNS", AS_ROOT),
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


def test_doctor_gives_the_command_that_removes_mounts_from_a_device(mk8s_on):
    covered = "put /dev/full first; put /dev/full second"
    command = "umount -l /dev/full /dev/full"
    _, said = mk8s_on(covered, "doctor")
    condition, fix, *_ = said.partition("warning  devices\n")[2].splitlines()
    assert "a mount covers /dev/full" in condition
    assert fix.endswith(f"fix: {command}")
    assert "warning  devices" not in mk8s_on(f"{covered}; {command}", "doctor")[1]


#: Breaks the host under a running cluster, and runs the fix that ``doctor`` prints.
UNDER_A_CLUSTER = r"""
mk8s() { "$python" -m minik8s.cli "$@"; }
sudo() { "$@"; }
mk8s up --name shop
for breakage in 'echo 0 >/proc/sys/net/ipv4/ip_forward' 'iptables -t nat -F' 'iptables -I FORWARD -j REJECT'; do
    exec 9</run/mk8s-0.lock; flock 9  # keeps the supervisor from restoring the rules
    eval "$breakage"
    if mk8s doctor >before; then exit 1; fi
    exec 9<&-
    grep 'pods reach nothing outside' before
    eval "$(sed -n 's/.*pods reach nothing outside; fix: //p' before)"
done
for breakage in 'ip address flush dev mk8s0' 'iptables -I INPUT ! -i lo -j REJECT'; do
    eval "$breakage"
    if mk8s status --name shop >before 2>&1; then exit 1; fi
    grep 'fix: ' before
    eval "$(sed -n 's/.*; fix: //p' before)"
done
mk8s doctor
mk8s down --name shop --purge
"""


@pytest.mark.cluster
@pytest.mark.long
def test_doctor_notices_that_the_host_has_stopped_forwarding_and_its_fix_mends_that(python_on):
    code, said = python_on(UNDER_A_CLUSTER, "-c", "")
    assert code == 0, said
    assert "net.ipv4.ip_forward has been set to 0" in said
    assert "firewall rules have been removed" in said
    assert "iptables applies -A FORWARD -j REJECT" in said
    assert "the bridge mk8s0 is down or has lost" in said
    assert "the host's firewall keeps the nodes" in said
    assert "no IPv4 default route" in said


#: Runs the first fix that ``doctor`` prints for a check, as printed. The test's shell is root's already.
MEND = r"""
sudo() { "$@"; }
$become "$@" >before || true
sed -n "/^\(warning\|error\) *$check$/,$ s/^ *fix: //p" before | head -n 1 >fix
. ./fix
"""


@needs_uidmap
@pytest.mark.parametrize(
    ("script", "check", "fix"),
    [
        ("apt; no_nftables; hide iptables", "iptables", "apt-get install -y iptables"),
        ("no_nftables; PATH=/usr/bin", "iptables", 'export PATH="$PATH:/usr/sbin"'),
        (
            "nobody; apt; hide newuidmap; echo other:100000:65536 >/etc/subuid; : >/etc/subgid",
            "subordinate ids",
            "install -y uidmap && sudo usermod --add-subuids 165536-231071 --add-subgids 165536-231071 nobody",
        ),
        ("nobody; printf other:100000:65536 >/etc/subuid; rm /etc/subgid", "subordinate ids", "| sudo tee -a"),
        ("mkdir -p home; mount -t tmpfs -o noexec home home", "home", "mount -o remount,bind,exec"),
        ("ulimit -S -n 40", "open files", "8192"),
        ("mount --bind -o ro /proc/sys /proc/sys", "node network", "remount,bind,rw /proc/sys"),
        ("nobody; $become mkdir -p $MK8S_HOME/shop; mkdir $MK8S_HOME/shop/logs", "home", "chown -R --from=0"),
        ("ip link set lo down", "firewall", "ip link set lo up"),
        ("iptables -A INPUT -j REJECT", "firewall", "sudo iptables -I INPUT -i lo -j ACCEPT"),
        (
            "cgroup2; put /sys/fs/cgroup/cgroup.controllers 'cpu memory pids'; mount -o remount,bind,ro /sys/fs/cgroup",
            "cgroup controllers",
            "mount -o remount,bind,rw /sys/fs/cgroup",
        ),
    ],
    ids=[
        "iptables",
        "PATH",
        "usermod",
        "no subgid",
        "noexec",
        "files",
        "sysctls",
        "owner",
        "lo",
        "firewall",
        "cgroups",
    ],
)
def test_the_fix_as_printed_mends_the_machine(mk8s_on, tmp_path, script, check, fix):
    _, said = mk8s_on(f"{script}; check='{check}'{MEND}", "doctor")
    assert fix in (tmp_path / "fix").read_text(), (tmp_path / "before").read_text()
    assert f"ok       {check}" in said, said


@pytest.mark.binary("containerd", "ctr", "runc", "newuidmap")
def test_the_fix_as_printed_installs_containerd(mk8s_on, tmp_path):
    _, said = mk8s_on(f"apt; hide containerd; check='container engine'{MEND}", "doctor", "--runtime=containerd")
    assert "install -y containerd" in (tmp_path / "fix").read_text()
    assert "ok       container engine" in said, said


@pytest.mark.parametrize("limit", [1, 60])
def test_a_low_limit_on_processes_is_named_and_the_fix_raises_it(mk8s_on, tmp_path, limit):
    (tmp_path / "inside").write_text(
        f"user='setpriv --reuid={3_000_000 + os.getpid()} --inh-caps=+dac_read_search --ambient-caps=+dac_read_search'\n"
        f'ulimit -S -u {limit}; $user "$@" >before 2>&1\n'
        'eval "$(sed -n "s/^ *fix: //p" before | head -n 1)"; $user "$@"'
    )
    _, said = mk8s_on("export MK8S_HOME=/run/home; become='bash inside'", "doctor")
    assert f"can start, because ulimit -u is {limit}:" in (tmp_path / "before").read_text()
    assert "ok       processes" in said, said


def test_cgroups_that_look_usable_are_tried_and_left_as_they_were(mk8s_on):
    script = f"""cgroup2; mkdir /run/all; mount -t cgroup2 none /run/all; own=/run/all/shallow-{os.getpid()}
        mkdir $own; echo 2 >$own/cgroup.max.depth; mount --bind $own /sys/fs/cgroup
        put /sys/fs/cgroup/cgroup.controllers 'cpu memory pids'; "$@" || true; umount -l /sys/fs/cgroup; exec rmdir $own"""
    code, said = mk8s_on(script, "doctor")
    assert "cgroup cannot be set up (/sys/fs/cgroup/minik8s-check-" in said
    assert code == 0, said


#: A user without user namespaces is sent to sudo, which resets PATH. That cluster lacks node networks at first.
WITH_SUDO = r"""
mk8s() { "$python" -m minik8s.cli "$@"; }
sudo() { PATH=/usr/sbin:/usr/bin:/sbin:/bin "$@"; }
unset MK8S_COMMAND; trap 'mk8s down --purge' EXIT
confined; if $become "$python" -m minik8s.cli doctor >checked; then exit 1; fi
$become "$python" -m minik8s.cli up --runtime native; $become "$python" -m minik8s.cli down
eval "$(sed -n 's/^ *fix: //p' checked | head -n 1)" >started 2>&1
eval "$(sed -n '/created without node networks/,$ s/^ *fix: //p' started | head -n 1)"
mk8s doctor
exit
"""


@pytest.mark.cluster
@pytest.mark.long
def test_sudo_and_a_purge_as_printed_give_a_cluster_its_node_networks(python_on):
    code, said = python_on(WITH_SUDO, "-c", "")
    assert "ok       NetworkPolicy: " in said, said
    assert code == 0


@pytest.mark.long
def test_the_fix_as_printed_installs_a_package_even_without_pip(tmp_path, monkeypatch):
    venv.create(tmp_path / "my env", symlinks=True)
    python = tmp_path / "my env/bin/python"
    with zipfile.ZipFile(tmp_path / "google_re2-1-py3-none-any.whl", "w") as wheel:
        wheel.writestr("re2.py", "")
        wheel.writestr("google_re2-1.dist-info/METADATA", "Metadata-Version: 2.1\nName: google-re2\nVersion: 1\n")
        wheel.writestr("google_re2-1.dist-info/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\n")
        wheel.writestr("google_re2-1.dist-info/RECORD", "")
    with monkeypatch.context() as patch:
        patch.setattr(sys, "executable", str(python))
        patch.setattr("importlib.util.find_spec", lambda name: None)
        patch.delitem(sys.modules, "re2", raising=False)
        patch.setenv("PATH", str(tmp_path))
        fix = hostchecks._package("re2").fix
    subprocess.run(["/bin/sh", "-c", fix], env={"PIP_NO_INDEX": "1", "PIP_FIND_LINKS": str(tmp_path)}, check=True)
    assert subprocess.run([python, "-Ic", "import re2"], check=False).returncode == 0


@pytest.mark.binary("ps")  # its package has sysctl
def test_the_sysctl_as_printed_allows_user_namespaces_now_and_after_a_boot(mk8s_on, tmp_path):
    (tmp_path / "inside").write_text(
        "echo 0 >/proc/sys/user/max_user_namespaces; become='setpriv --inh-caps=-all --ambient-caps=-all'\n"
        f"check='user namespaces'{MEND}"
        'cp /etc/sysctl.d/*.conf kept; exec $become "$@"'
    )
    script = "mount -t tmpfs boot /etc/sysctl.d; become='unshare -U --map-user=1000 --map-group=1000 --keep-caps sh -e inside'"
    _, said = mk8s_on(script, "doctor")
    assert "ok       user namespaces" in said, said
    assert (tmp_path / "kept").read_text() == "user.max_user_namespaces=15000\n"


def test_a_plain_user_gets_one_line_of_warning(python_on):
    code = (
        "from minik8s.cluster.host.hostchecks import Host, Progress, require, warn;"
        "from minik8s.cluster.state.spec import Spec;"
        "host = Host(Spec.from_dict(dict(name='one', rootless=True, iptables=False)), '', False);"
        "warn(host, require(host), Progress())"
    )
    _, said = python_on("nobody; no_nftables; hide iptables newuidmap", "-c", code)
    [line] = said.splitlines()
    assert "NetworkPolicies are refused; images that switch user, such as nginx, postgres and redis, will fail" in line
    assert "limits" not in line
    assert line.endswith("(fix: mk8s doctor --fix)")
    assert "sudo" not in line


def test_a_cluster_warns_of_each_loss_once(tmp_path, monkeypatch):
    home = Home("demo", tmp_path)
    home.create()
    ids = Finding("no ids", "nginx fails", commands=remedies.lingering(), brief="nginx will fail")
    names = Finding("no server", "names do not resolve")
    monkeypatch.setattr(hostchecks, "has_root", lambda: False)
    monkeypatch.setattr(hostchecks, "CHECKS", ())

    def warning(**found):
        output = io.StringIO()
        assert hostchecks.warn(Host(Spec("demo"), home=home), found, Progress(output)) == found
        return output.getvalue().strip()

    assert warning(ids=ids) == "warning: nginx will fail (fix: mk8s doctor --fix)"
    assert warning(ids=ids._replace(condition="started without ids")) == ""
    assert warning(ids=ids, names=names) == "warning: no server: names do not resolve (see: mk8s doctor)"
    assert warning() == ""
    assert warning(ids=ids, names=names).endswith("names do not resolve (see: mk8s doctor)")


def test_strict_doctor_fails_on_a_warning(mk8s_on):
    code, said = mk8s_on("no_nftables; hide iptables", "doctor", "--strict")
    assert code == 1
    assert "will start a cluster here, but:\n- no packet filter works, so NetworkPolicies are refused\n" in said


@pytest.mark.parametrize(
    "machine", ["hide iptables nft", "nobody; hide iptables nft", "program iptables-restore 'exit 4'"]
)
def test_doctor_asks_for_no_iptables_where_the_kernel_has_nftables(mk8s_on, machine):
    _, said = mk8s_on(machine, "doctor")
    assert "ok       iptables: not needed, because the kernel's nftables takes its place\n" in said
    assert "iptables" not in mk8s_on(machine, "doctor", "--fix")[1]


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


@pytest.mark.parametrize("command", ["doctor", "up", "with -- true", "kind create cluster"])
def test_without_user_namespaces_a_machine_gets_no_nodes_unasked(mk8s_on, tmp_path, command):
    code, said = mk8s_on("confined", *command.split())
    assert code == 1, said
    assert "user namespaces are not allowed" in said
    assert "--runtime native (plain processes)" in said
    assert not list(tmp_path.rglob("cluster.json"))


@pytest.mark.parametrize(
    ("script", "options"),
    [(CONTAINER, ""), ("apparmor; touch /run/.containerenv", ""), ("confined", "native")],
)
def test_a_container_or_the_users_choice_allows_nodes_without_user_namespaces(mk8s_on, script, options):
    code, said = mk8s_on(script, "up", "--dry-run", *(["--runtime", options] if options else []))
    assert code == 0, said


@pytest.mark.cluster
def test_a_cluster_without_nodes_gets_no_plain_one_unasked(mk8s_on):
    script = 'confined; $become sh -ec \'"$0" -m minik8s.cli up --nodes 0; "$0" -m minik8s.cli up --nodes 1\' "$python"'
    code, said = mk8s_on(script, "--help")
    assert code == 1, said
    assert "--runtime native (plain processes)" in said


#: A sudo that runs nothing. It records its arguments, and exits with a given code.
SUDO = """program sudo 'echo "sudo $*" >>'"$PWD"'/sudo.log; exit %d'; apparmor"""
#: Runs ``mk8s`` with the other arguments in a terminal, in which the first is typed.
IN_TERMINAL = """
import contextlib, os, pty, sys
pid, terminal = pty.fork()
if not pid:
    os.execv(sys.executable, [sys.executable, "-m", "minik8s.cli", *sys.argv[2:]])
os.write(terminal, sys.argv[1].encode())
with contextlib.suppress(OSError):
    while output := os.read(terminal, 4096):
        os.write(1, output)
sys.exit(os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]))
"""


@pytest.mark.parametrize(
    ("typed", "sudo_code", "outcome"),
    [("\n", 0, "[y/N] error: "), ("y\n", 1, "failed with exit code 1"), ("y\n", 0, "still refused")],
)
def test_in_a_terminal_the_profile_is_installed_only_by_consent(python_on, tmp_path, typed, sudo_code, outcome):
    (tmp_path / "sudo.log").touch()
    code, said = python_on(SUDO % sudo_code, "-c", IN_TERMINAL, typed, "up")
    log = (tmp_path / "sudo.log").read_text()
    is_agreed = typed == "y\n"
    assert log.count("sh -exc") == is_agreed, said
    assert (f"{remedies.apparmor_profile()}EOF\napparmor_parser --replace" in log) == is_agreed, log
    assert said.count("[y/N]") == 1, said
    assert "profile minik8s" in said
    assert outcome in said  # the last is said by the command's second run, since this sudo changes nothing
    assert code == 1


#: A plain user's new machine with systemd. Its sudo has root's shell run the script, and waits for that.
NEW_MACHINE = r"""
nobody; apt; no_nftables; hide iptables newuidmap; : >/etc/subuid; : >/etc/subgid
mkdir -p /run/systemd/system; put /proc/1/comm 'systemd\n'
mount -t tmpfs lib /var/lib; mkdir -p /var/lib/systemd/linger
program loginctl 'touch /var/lib/systemd/linger/$2'
mkfifo -m 666 /run/request /run/answer
program sudo 'for last; do :; done; printf %s "$last" >/run/request; exit $(cat /run/answer)'
(sh -ec "$(cat /run/request)" && echo 0 || echo 1) >/run/status 2>&1 && tail -n 1 /run/status >/run/answer &
"""


@needs_uidmap
def test_doctor_fix_sets_a_machine_up_with_one_question_and_one_sudo(python_on):
    code, said = python_on(NEW_MACHINE, "-c", IN_TERMINAL, "y\n", "doctor", "--fix")
    offer, answer = said.split("[y/N]")
    for command in ("apt-get install -y iptables", "apt-get install -y uidmap", "loginctl enable-linger nobody"):
        assert offer.count(f"sudo {command}\n") == 1, said
    assert "ok       iptables\nok       subordinate ids\n" in answer, said
    assert "does not linger" not in answer
    assert code == 0


def test_without_a_terminal_doctor_fix_prints_all_that_the_machine_needs(python_on, tmp_path):
    (tmp_path / "answer").write_text("y\n")
    with open(tmp_path / "answer") as answer:
        script = f"hide newuidmap; {SUDO % 0}"
        code, said = python_on(script, "-m", "minik8s.cli", "doctor", "--fix", stdin=answer)
    assert "sudo apparmor_parser --replace" in said
    assert "sudo apt-get install -y uidmap" in said  # although that matters only once namespaces are allowed
    assert "Nothing was run" in said
    assert not (tmp_path / "sudo.log").exists()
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
    monkeypatch.setattr(hostchecks, "run", lambda host: [(check, Finding("no", fatal=True))])
    monkeypatch.setattr(placement, "_lacks_user_namespaces", lambda: True)
    monkeypatch.setattr(provision, "is_possible", lambda options: has_compose)
    assert root.run("doctor", []) == code
    assert summary in capsys.readouterr().out.splitlines()[-1]


def test_explicit_runtime_makes_the_apparmor_restriction_a_warning(mk8s_on):
    code, said = mk8s_on("apparmor", "doctor", "--runtime", "native")
    assert code == 0
    assert "warning  user namespaces" in said


def test_the_apparmor_profile_attaches_to_this_python_whatever_its_path(monkeypatch):
    monkeypatch.setattr(sys, "executable", '/opt/my "env"/py*')
    assert 'profile minik8s "/opt/my \\"env\\"/py\\*" flags=(unconfined) {\n  userns,\n}' in remedies.apparmor_profile()


def test_the_apparmor_profile_attaches_to_this_pythons_scripts():
    script = os.path.realpath(os.path.join(sysconfig.get_path("scripts"), "pytest"))
    assert f'profile minik8s-pytest "{script}" flags=(unconfined)' in remedies.apparmor_profile()


@pytest.mark.parametrize(
    ("directory", "index", "fix"),
    [
        ("7.1", "kernel/fs/xfs.ko.xz:", "dnf install -y kernel-modules-extra-7.1"),
        ("7.2", "", "reboot"),
        ("7.1", "/xt_addrtype.ko /xt_conntrack.ko /xt_statistic.ko", "the cause is unknown"),
    ],
)
def test_the_fix_for_iptables_follows_from_the_kernels_modules(monkeypatch, tmp_path, directory, index, fix):
    (tmp_path / directory).mkdir()
    (tmp_path / directory / "modules.dep").write_text(index)
    monkeypatch.setattr(remedies, "_MODULES", tmp_path)
    monkeypatch.setattr(os, "uname", lambda: SimpleNamespace(release="7.1"))
    monkeypatch.setattr(shutil, "which", lambda name: None if name == "apt-get" else name)
    monkeypatch.setattr(xtables, "error", lambda: "iptables cannot add rules")
    assert fix in hostchecks._unusable_iptables().lines()[1]


def test_missing_cel_library_is_reported_even_for_a_cluster_with_no_nodes(monkeypatch):
    monkeypatch.setattr(optional, "missing", lambda module: "missing" if module == "cel_expr_python" else "")
    [finding] = hostchecks.findings(Host(Spec("api", nodes=0)))
    assert "validation rules" in finding.lost
    assert optional.install_command("cel-expr-python") in finding.fix


@pytest.mark.parametrize(
    ("gibibytes", "inodes", "said"), [(50, 200_000, ""), (1, 200_000, "less than 2147 MB"), (50, 90_000, "than 100000")]
)
def test_a_large_disk_is_too_full_only_below_the_eviction_thresholds(tmp_path, monkeypatch, gibibytes, inodes, said):
    disk = os.statvfs_result((4096, 1 << 30, 2000, gibibytes, gibibytes, 10**8, inodes, inodes, 0, 255))
    monkeypatch.setattr(os, "statvfs", lambda _: disk)
    finding = hostchecks._little_room(tmp_path)
    assert (said in finding.condition and "eviction-hard" in finding.fix) if said else finding is None

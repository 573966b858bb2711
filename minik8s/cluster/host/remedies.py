"""Builds the shell commands that fix failed host checks, adapted to this machine's package manager and settings."""

import contextlib
import os
import pwd
import shlex
import shutil
import sys
import sysconfig
from collections.abc import Iterable
from pathlib import Path
from typing import NamedTuple

from minik8s.util.linux.privileges import outer_user

_CNI = "containernetworking-plugins"
_USER_BUS = "dbus-user-session"
#: Package managers: the install command, and the names of packages where they differ from Debian's.
_MANAGERS: dict[str, tuple[str, dict[str, str]]] = {
    "apt-get": ("apt-get install -y", {}),
    "dnf": ("dnf install -y", {"uidmap": "shadow-utils", "iptables": "iptables-nft", _USER_BUS: "dbus"}),
    "zypper": ("zypper install -y", {"uidmap": "shadow", _CNI: "cni-plugins", _USER_BUS: "dbus-1"}),
    "pacman": ("pacman -S", {"uidmap": "shadow", _CNI: "cni-plugins", _USER_BUS: "dbus"}),
    "apk": ("apk add", {"uidmap": "shadow-subids", _CNI: "cni-plugins"}),
}
_APPARMOR = "kernel.apparmor_restrict_unprivileged_userns"
APPARMOR_FILE = "/etc/apparmor.d/minik8s"
#: Containers enter it, so that the host's profiles do not attach to their programs (``kubelet/cri/shim/apparmor.py``).
POLICY_NAMESPACE = Path("/sys/kernel/security/apparmor/policy/namespaces/minik8s")
PROFILES = Path("/etc/apparmor.d")
#: Scripts that start clusters. AppArmor finds a script's profile by the script's path, not by its interpreter's.
_SCRIPTS = ("mk8s", "pytest")
#: Settings that forbid a plain user's namespaces when 0, and a value that allows them.
_SWITCHES = {"kernel.unprivileged_userns_clone": 1, "user.max_user_namespaces": 15000, "user.max_net_namespaces": 15000}
_ID_FILES = ("/etc/subuid", "/etc/subgid")
_SUBORDINATE_IDS = 65536
_FIRST_SUBORDINATE_ID = 100_000
_MODULES = Path("/lib/modules")


class Command(NamedTuple):
    """A command that needs root, and the lines of its standard input."""

    words: tuple[str, ...]
    lines: tuple[str, ...] = ()

    def one_line(self, prefix: str = "sudo ") -> str:
        source = f"printf '%s\\n' {shlex.join(self.lines)} | " if self.lines else ""
        return f"{source}{prefix}{shlex.join(self.words)}"

    def block(self, prefix: str = "sudo ") -> str:
        """Return the command for a shell, with its input as a here-document."""
        command = f"{prefix}{shlex.join(self.words)}"
        return "\n".join([f"{command} >/dev/null <<'EOF'", *self.lines, "EOF"]) if self.lines else command


def _command(*words: str) -> Command:
    return Command(words)


def sudo() -> str:
    """Return what this user types before a command that needs root."""
    return "sudo " if outer_user() else ""


def up_as_root() -> str:
    """Return ``sudo mk8s up`` with the program spelt out, because sudo resets PATH."""
    program = [launcher] if (launcher := os.environ.get("MK8S_COMMAND")) else [sys.executable, "-m", "minik8s"]
    return shlex.join(["sudo", *program, "up"])


def shown(commands: Iterable[Command]) -> str:
    """Return commands as one line for this user's shell."""
    return " && ".join(command.one_line(sudo()) for command in commands)


_DROP_INS = "/etc/systemd/system/user@.service.d"
DELEGATION = (
    _command("mkdir", "-p", _DROP_INS),
    Command(("tee", f"{_DROP_INS}/minik8s.conf"), ("[Service]", "Delegate=cpu cpuset io memory pids")),
    _command("systemctl", "daemon-reload"),
)


def user_name() -> str:
    """Return the name of the user, or the number if the user has none."""
    with contextlib.suppress(KeyError):
        return pwd.getpwuid(outer_user()).pw_name
    return str(outer_user())


def installation(package: str) -> tuple[Command, ...]:
    """Return the commands that install a package, given its name in Debian; none without a known package manager."""
    manager = next(filter(shutil.which, _MANAGERS), None)
    if manager is None:
        return ()
    words, names = _MANAGERS[manager]
    command = _command(*words.split(), names.get(package, package))
    lacks_index = manager == "apt-get" and not any(Path("/var/lib/apt/lists").glob("*_Packages*"))
    return (_command("apt-get", "update"), command) if lacks_index else (command,)


def install(package: str) -> str:
    """Return the command that installs a package, given its name in Debian."""
    return shown(installation(package)) or f"install the package that Debian calls {package}"


def sysctl(name: str) -> str:
    """Return the value of a kernel setting; empty if this kernel lacks it, or hides it."""
    try:
        return Path("/proc/sys", name.replace(".", "/")).read_text().strip()
    except OSError:
        return ""


def apparmor_restricts() -> bool:
    """Whether AppArmor gives user namespaces only to programs with a profile, as on Ubuntu since 24.04."""
    return sysctl(_APPARMOR) == "1"


def setting(name: str, value: int) -> tuple[Command, ...]:
    """Return the commands that set a sysctl now, and at each boot."""
    assignment = f"{name}={value}"
    return _command("sysctl", "-w", assignment), Command(("tee", "-a", "/etc/sysctl.d/99-minik8s.conf"), (assignment,))


def doubling(name: str) -> tuple[Command, ...]:
    """Return the commands that double a sysctl's limit."""
    value = sysctl(name)
    return setting(name, max(2 * int(value), 512)) if value.isdecimal() else ()


def user_namespace_switches() -> dict[str, tuple[Command, ...]]:
    """Return each sysctl that forbids a plain user's namespaces, and the commands that change it."""
    return {name: setting(name, value) for name, value in _SWITCHES.items() if sysctl(name) == "0"}


def user_namespaces() -> tuple[str, str]:
    """Explain why unprivileged user namespaces are unavailable.

    Return the sysctl setting that forbids them (empty if none is found), and the command that works around it.
    """
    for name, commands in user_namespace_switches().items():
        return f"{name}=0", shown(commands)
    if apparmor_restricts():
        return f"AppArmor forbids user namespaces ({_APPARMOR}=1)", f"sudo sysctl -w {_APPARMOR}=0"
    return (
        "",
        f"{up_as_root()}  # the cause is unknown, but root needs no user namespace; a container needs --privileged",
    )


def apparmor_profile() -> str:
    """Return profiles that let this Python, and what it starts, use user namespaces, and confine nothing."""
    programs = {"minik8s": sys.executable} | {f"minik8s-{name}": _script(name) for name in _SCRIPTS}
    profiles = (
        f'profile {name} "{_apparmor_path(program)}" flags=(unconfined) {{\n  userns,\n}}\n'
        for name, program in programs.items()
    )
    return (
        "# Every program that this Python runs may create user namespaces.\n"
        "abi <abi/4.0>,\n"
        f"include <tunables/global>\n\n{''.join(profiles)}"
    )


def _script(name: str) -> str:
    """Return where pip has installed a script of this Python, or would install it."""
    schemes = [sysconfig.get_default_scheme()]
    if sys.prefix == sys.base_prefix:
        schemes.insert(0, sysconfig.get_preferred_scheme("user"))
    paths = [os.path.join(sysconfig.get_path("scripts", scheme), name) for scheme in schemes]
    return next(filter(os.path.exists, paths), paths[-1])


def _apparmor_path(program: str) -> str:
    path = os.path.realpath(program)
    return "".join(f"\\{character}" if character in '\\"*?[]{}^@' else character for character in path)


def apparmor_installation() -> tuple[Command, ...]:
    """Return the commands that load :func:`apparmor_profile` now, and at each boot."""
    return _apparmor_loading(apparmor_profile(), APPARMOR_FILE)


def policy_namespace() -> tuple[Command, ...]:
    """Return the commands that create :data:`POLICY_NAMESPACE` now, and at each boot. A profile in it does that."""
    return _apparmor_loading("profile :minik8s:placeholder { }", f"{APPARMOR_FILE}-containers")


def _apparmor_loading(text: str, file: str) -> tuple[Command, ...]:
    # It is loaded first: a file that the parser rejects would fail AppArmor's start at every boot.
    draft = f"/run/{os.path.basename(file)}.apparmor"
    return (
        Command(("tee", draft), tuple(text.splitlines())),
        _command("apparmor_parser", "--replace", "--skip-cache", draft),
        _command("mv", draft, file),
    )


def subordinate_id_range() -> tuple[Command, ...]:
    """Return the commands that assign the user an unused range of subordinate ids."""
    first = _FIRST_SUBORDINATE_ID
    for line in (line for file in _ID_FILES for line in _text(file).splitlines()):
        numbers = line.split(":")[1:]
        if len(numbers) == 2 and all(map(str.isdecimal, numbers)):
            start, count = map(int, numbers)
            first = max(first, start + count)
    user = user_name()
    is_local = any(line.startswith(f"{user}:") for line in _text("/etc/passwd").splitlines())
    if is_local and shutil.which("usermod") and all(map(os.path.exists, _ID_FILES)):
        ids = f"{first}-{first + _SUBORDINATE_IDS - 1}"
        return (_command("usermod", "--add-subuids", ids, "--add-subgids", ids, user),)
    # usermod knows no user from LDAP, and creates no file.
    entry = f"{user}:{first}:{_SUBORDINATE_IDS}"
    has_open_line = {file: _text(file)[-1:] not in ("", "\n") for file in _ID_FILES}
    return tuple(Command(("tee", "-a", file), ("", entry) if has_open_line[file] else (entry,)) for file in _ID_FILES)


def _text(file: str | Path) -> str:
    with contextlib.suppress(OSError):
        return Path(file).read_text(errors="replace")
    return ""


def lingering() -> tuple[Command, ...]:
    return (_command("loginctl", "enable-linger", user_name()),)


def kernel_was_replaced() -> bool:
    """Return whether an update has removed the modules of the running kernel."""
    return not (_MODULES / os.uname().release).exists() and any(_MODULES.glob("*/modules.dep"))


def xtables_modules() -> tuple[Command, ...]:
    """Return the commands that install the modules of iptables, if they are absent and their package is known."""
    release = os.uname().release
    index = _text(_MODULES / release / "modules.dep") + _text(_MODULES / release / "modules.builtin")
    is_complete = all(f"/{module}.ko" in index for module in ("xt_addrtype", "xt_conntrack", "xt_statistic"))
    if not index or is_complete or not shutil.which("dnf"):
        return ()
    return installation(f"kernel-modules-extra-{release}")


def disabled_controllers() -> set[str]:
    """Return the cgroup controllers that the kernel has, but was started without."""
    rows = (line.split() for line in _text("/proc/cgroups").splitlines())
    disabled = {row[0] for row in rows if row[-1] == "0"}
    for key, _, names in (word.partition("=") for word in _text("/proc/cmdline").split()):
        if key == "cgroup_disable":
            disabled.update(names.split(","))
    return disabled


def controllers(missing: list[str]) -> str:
    """Return how to enable cgroup controllers that the kernel was started without."""
    flags = " ".join(f"cgroup_enable={name}" for name in missing)
    for file in ("/boot/firmware/cmdline.txt", "/boot/cmdline.txt"):  # Raspberry Pi OS
        if Path(file).exists():
            return f"sudo sed -i '1 s/$/ {flags}/' {file} && sudo reboot"
    return f"add {flags} to the kernel's command line (/boot/firmware/cmdline.txt on a Raspberry Pi), and reboot"

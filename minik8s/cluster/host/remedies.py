"""Builds the shell commands that fix failed host checks, adapted to this machine's package manager and settings."""

import contextlib
import os
import shlex
import shutil
import sys
from pathlib import Path

from minik8s.componentbase.linux.privileges import outer_user

#: Package managers: the install command, and the names of packages where they differ from Debian's.
_MANAGERS: dict[str, tuple[str, dict[str, str]]] = {
    "apt-get": ("apt-get install -y", {}),
    "dnf": ("dnf install -y", {"uidmap": "shadow-utils", "iptables": "iptables-nft"}),
    "zypper": ("zypper install -y", {"uidmap": "shadow"}),
    "pacman": ("pacman -S", {"uidmap": "shadow"}),
    "apk": ("apk add", {"uidmap": "shadow-subids"}),
}
_APPARMOR = "kernel.apparmor_restrict_unprivileged_userns"
#: Settings that forbid a plain user's namespaces when 0, and a value that allows them.
_SWITCHES = {"kernel.unprivileged_userns_clone": 1, "user.max_user_namespaces": 15000, "user.max_net_namespaces": 15000}
_SUBORDINATE_IDS = 65536
_FIRST_SUBORDINATE_ID = 100_000

DELEGATE = (
    "sudo mkdir -p /etc/systemd/system/user@.service.d && printf '[Service]\\nDelegate=cpu cpuset io memory pids\\n'"
    " | sudo tee /etc/systemd/system/user@.service.d/delegate.conf && sudo systemctl daemon-reload, then log in again"
)


def install(package: str) -> str:
    """Return the command that installs a package, given its name in Debian."""
    manager = next(filter(shutil.which, _MANAGERS), "apt-get")
    command, names = _MANAGERS[manager]
    sudo = "sudo " if outer_user() else ""
    return f"{sudo}{command} {names.get(package, package)}"


def pip_install(distribution: str) -> str:
    return f"{shlex.quote(sys.executable)} -m pip install {distribution}"


def _sysctl(name: str) -> str:
    try:
        return Path("/proc/sys", name.replace(".", "/")).read_text().strip()
    except OSError:
        return ""


def apparmor_restricts() -> bool:
    """Whether AppArmor gives user namespaces only to programs with a profile, as on Ubuntu since 24.04."""
    return _sysctl(_APPARMOR) == "1"


def user_namespaces() -> tuple[str, str]:
    """Explain why unprivileged user namespaces are unavailable.

    Return the sysctl setting that forbids them (empty if none is found), and the command that works around it.
    """
    if apparmor_restricts():
        return f"AppArmor forbids user namespaces ({_APPARMOR}=1)", f"sudo sysctl -w {_APPARMOR}=0"
    for name, value in _SWITCHES.items():
        if _sysctl(name) == "0":
            return f"{name}=0", f"sudo sysctl -w {name}={value}"
    return "", "sudo mk8s up; in a container, start it with --privileged"


def apparmor_profile() -> str:
    """Return a profile that lets this Python, and what it starts, use user namespaces, and confines nothing."""
    path = "".join(
        f"\\{character}" if character in '\\"*?[]{}^@' else character for character in os.path.realpath(sys.executable)
    )
    return (
        "# Every program that this Python runs may create user namespaces.\n"
        "abi <abi/4.0>,\n"
        "include <tunables/global>\n\n"
        f'profile minik8s "{path}" flags=(unconfined) {{\n'
        "  userns,\n"
        "}\n"
    )


def add_subordinate_ids() -> str:
    """Return the command that assigns the user an unused range of subordinate ids."""
    first = _FIRST_SUBORDINATE_ID
    for file in ("/etc/subuid", "/etc/subgid"):
        with contextlib.suppress(OSError):
            for line in Path(file).read_text(errors="replace").splitlines():
                numbers = line.split(":")[1:]
                if len(numbers) == 2 and all(map(str.isdecimal, numbers)):
                    start, count = map(int, numbers)
                    first = max(first, start + count)
    ids = f"{first}-{first + _SUBORDINATE_IDS - 1}"
    return f'sudo usermod --add-subuids {ids} --add-subgids {ids} "$USER"'


def controllers(missing: list[str]) -> str:
    """Return how to enable cgroup controllers that the kernel was started without."""
    flags = " ".join(f"cgroup_enable={name}" for name in missing)
    for file in ("/boot/firmware/cmdline.txt", "/boot/cmdline.txt"):  # Raspberry Pi OS
        if Path(file).exists():
            return f"sudo sed -i '1 s/$/ {flags}/' {file} && sudo reboot"
    return f"add {flags} to the kernel's command line (/boot/firmware/cmdline.txt on a Raspberry Pi), and reboot"

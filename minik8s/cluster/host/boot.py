"""``mk8s up --boot``: a systemd unit that brings the cluster up when the machine starts, until ``mk8s down`` takes it away.

Root's unit starts with the machine. Anybody else's belongs to the user's own systemd, which starts at the first login, or with the
machine for who lingers (``loginctl enable-linger``).
"""

import contextlib
import os
import re
import subprocess
import sys
from pathlib import Path

from minik8s.cluster import ClusterError
from minik8s.cluster.home import Home, write
from minik8s.cluster.host import scope
from minik8s.cluster.processes import control

#: This exists where systemd runs the machine (sd_booted(3)).
BOOTED = Path("/run/systemd/system")
SYSTEM = Path("/etc/systemd/system")

_UNIT = """\
# Written by mk8s up --boot, removed by mk8s down.
[Unit]
Description=minik8s cluster {name}
Wants=network-online.target
After=network-online.target docker.service {scope}

[Service]
Type=oneshot
RemainAfterExit=yes
Delegate=yes
TasksMax=infinity
TimeoutStartSec=infinity
TimeoutStopSec=5min
{environment}
ExecStart={command} up --name {name}
ExecStop={command} down --name {name} --keep-boot

[Install]
WantedBy={target}
"""
_KEPT = ("HOME", "MK8S_HOME", "PATH", "PYTHONPATH", "DOCKER_HOST", "SSL_CERT_FILE", "SSL_CERT_DIR")
#: These may contain a password, and every user can read a unit: they go into a private file. Lower case counts too.
_PROXIES = ("HTTPS_PROXY", "HTTP_PROXY", "ALL_PROXY", "NO_PROXY")


def unit(home: Home) -> Path:
    """Where the cluster's unit is, or would be. Two homes may each have a cluster of one name, so the folder is in it, too."""
    folder = SYSTEM if os.geteuid() == 0 else Path(os.path.expanduser("~/.config/systemd/user"))
    return folder / f"{scope.unit_stem(home)}.service"


def possible() -> None:
    """ClusterError where there is no systemd to start anything."""
    if not BOOTED.is_dir():
        raise ClusterError(
            "--boot: this machine is not run by systemd; have its own way of starting things run mk8s up"
        )


def text(home: Home) -> str:
    environment = control.environment() | {"MK8S_HOME": str(home.path.parent)}
    lines = [f"Environment={_quoted(f'{name}={environment[name]}')}" for name in _KEPT if environment.get(name)]
    pattern = re.sub(r"[\\*?[]", r"\\\g<0>", str(_proxy_file(home))).replace("%", "%%")
    lines.append(f"EnvironmentFile=-{pattern}")
    command = " ".join(_quoted(word).replace("$", "$$") for word in (sys.executable, "-P", "-m", "minik8s"))
    target = "multi-user.target" if os.geteuid() == 0 else "default.target"
    # Ordered after the cluster's scope, so that at shutdown ExecStop runs before systemd signals the processes in there.
    own_scope = f"{scope.unit_stem(home)}.scope"
    return _UNIT.format(name=home.name, environment="\n".join(lines), command=command, target=target, scope=own_scope)


def _proxy_file(home: Home) -> Path:
    return home.path / "proxy.env"


def _save_proxies(home: Home) -> None:
    given = {
        name: re.sub(r'["\\$`]', r"\\\g<0>", value) for name, value in os.environ.items() if name.upper() in _PROXIES
    }
    if given and home.path.is_dir():
        write(_proxy_file(home), os.fsencode("".join(f'{name}="{value}"\n' for name, value in given.items())))
    else:
        _proxy_file(home).unlink(missing_ok=True)


def _quoted(word: str) -> str:
    """As systemd.syntax(7) wants it."""
    if not word.isprintable():
        raise ClusterError(f"--boot: systemd cannot be told of {word!r}")
    return '"' + word.replace("\\", "\\\\").replace('"', '\\"').replace("%", "%%") + '"'


def enable(home: Home) -> str:
    """Write the unit and have it start from now on; says what was done."""
    file = unit(home)
    content = text(home)
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(content)
    file.chmod(0o644)
    _save_proxies(home)
    _systemctl("daemon-reload")
    _systemctl("enable", file.name)
    when = (
        "when this machine starts"
        if os.geteuid() == 0
        else "when you log in (with the machine: loginctl enable-linger)"
    )
    return f"wrote {file}: the cluster comes back {when}; mk8s down removes it"


def start(home: Home) -> None:
    """Activate the unit of a running cluster, so that the next shutdown runs its ``ExecStop``. The cluster's lock must be free."""
    _systemctl("start", unit(home).name)


def stop(home: Home) -> None:
    """Deactivate the unit, if there is one: systemd lists an active or failed unit without a file as "not-found"."""
    if BOOTED.is_dir() and unit(home).exists():
        _systemctl("stop", unit(home).name)
        with contextlib.suppress(ClusterError):  # systemd may have unloaded it already
            _systemctl("reset-failed", unit(home).name)


def disable(home: Home) -> bool:
    """Take the unit away; False when there was none."""
    file = unit(home)
    if not file.exists():
        return False
    if BOOTED.is_dir():
        _systemctl("disable", file.name)
    file.unlink()
    if BOOTED.is_dir():
        _systemctl("daemon-reload")
    return True


def _systemctl(*words: str) -> None:
    command = ["systemctl", *([] if os.geteuid() == 0 else ["--user"]), *words]
    try:
        done = subprocess.run(command, capture_output=True, text=True, check=False, timeout=control.TIMEOUT)
    except (FileNotFoundError, subprocess.TimeoutExpired) as error:
        raise ClusterError(f"{' '.join(command)}: {error}") from None
    if done.returncode:
        raise ClusterError(f"{' '.join(command)}: {done.stderr.strip() or f'exit {done.returncode}'}")

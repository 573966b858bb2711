"""``mk8s up --boot``: a systemd unit that starts the cluster at boot, until ``mk8s down`` removes it.

Root gets a system unit. Other users get a user unit, which starts at their first login, or at boot with ``loginctl
enable-linger``.
"""

import contextlib
import os
import re
import sys
from pathlib import Path

from minik8s.cluster import ClusterError
from minik8s.cluster.host import scope
from minik8s.cluster.processes import control
from minik8s.cluster.state.home import Home
from minik8s.util.host import programs, statefile
from minik8s.util.linux.privileges import outer_user

#: Exists where systemd is the init system (sd_booted(3)).
BOOTED = Path("/run/systemd/system")
SYSTEM = Path("/etc/systemd/system")

RETRY = """\
After=time-sync.target
StartLimitIntervalSec=0

[Service]
Restart=on-failure
RestartSec=10s
"""
HEADER = "# Written by mk8s up --boot, removed by mk8s down.\n"
_UNIT = """\
[Unit]
Description=minik8s cluster {name}
Wants=network-online.target
After=network-online.target docker.service containerd.service crio.service {scope}
{retry}\
Type=oneshot
RemainAfterExit=yes
Delegate=yes
TasksMax=infinity
TimeoutStartSec=infinity
TimeoutStopSec=infinity
{environment}
ExecStart={command} up --name {name}
ExecStop={command} down --name {name} --keep-boot

[Install]
WantedBy={target}
"""
#: Reads the variables in the file $0, and runs a command. SELinux lets a shell do both in a home directory, and
#: systemd itself neither.
_LAUNCH = 'set -a; [ ! -r "$0" ] || . "$0"; exec "$@"'
_INHERITED_VARIABLES = (
    *("HOME", "MK8S_HOME", "PATH", "PYTHONPATH", "DOCKER_HOST", "SSL_CERT_FILE", "SSL_CERT_DIR"),
    *("XDG_CACHE_HOME", "XDG_DATA_HOME", "MK8S_IMAGE_CACHE", "MK8S_IMAGE_CACHE_SIZE"),
    *("OPENSSL_CONF", "DOCKER_CONFIG", "REGISTRY_AUTH_FILE"),
)
#: These may contain a password, and every user can read a unit: they go into a private file. Lower case counts too.
_PROXY_VARIABLES = ("HTTPS_PROXY", "HTTP_PROXY", "ALL_PROXY", "NO_PROXY")


def unit(home: Home) -> Path:
    """Return the path of the cluster's unit file, whether or not it exists."""
    folder = SYSTEM if outer_user() == 0 else Path(os.path.expanduser("~/.config/systemd/user"))
    return folder / f"{scope.unit_stem(home)}.service"


def possible() -> None:
    """Raise ClusterError unless systemd is this host's init system."""
    if not BOOTED.is_dir():
        raise ClusterError("--boot: this machine does not use systemd; run mk8s up from its own init system")


def text(home: Home) -> str:
    """Render the cluster's systemd unit file."""
    environment = control.environment() | {"MK8S_HOME": str(home.path.parent)}
    assignments = [f"{name}={environment[name]}" for name in _INHERITED_VARIABLES if environment.get(name)]
    lines = [f"Environment={_quoted(assignment)}" for assignment in assignments]
    words = ("/bin/sh", "-c", _LAUNCH, str(_proxy_file(home)), sys.executable, "-P", "-m", "minik8s")
    command = " ".join(_quoted(word).replace("$", "$$") for word in words)
    target = "multi-user.target" if os.geteuid() == 0 else "default.target"
    # Ordered after the cluster's scope, so that at shutdown ExecStop runs before systemd signals the scope.
    own_scope = f"{scope.unit_stem(home)}.scope"
    return HEADER + _UNIT.format(
        name=home.name, environment="\n".join(lines), command=command, target=target, scope=own_scope, retry=RETRY
    )


def _proxy_file(home: Home) -> Path:
    return home.path / "proxy.env"


def _save_proxies(home: Home) -> None:
    """Write this process's proxy variables to the unit's environment file, or remove it if there are none."""
    content = ""
    for name, value in os.environ.items():
        if name.upper() in _PROXY_VARIABLES:
            escaped = re.sub(r'["\\$`]', r"\\\g<0>", value)
            content += f'{name}="{escaped}"\n'
    if content and home.path.is_dir():
        statefile.write(_proxy_file(home), os.fsencode(content))
    else:
        _proxy_file(home).unlink(missing_ok=True)


def _quoted(word: str) -> str:
    """Quote a word for a unit file, following systemd.syntax(7)."""
    if not word.isprintable():
        raise ClusterError(f"--boot: {word!r} cannot be written in a systemd unit")
    return '"' + word.replace("\\", "\\\\").replace('"', '\\"').replace("%", "%%") + '"'


def enable(home: Home) -> str:
    """Write and enable the cluster's boot unit. Return a message for the user."""
    file = unit(home)
    content = text(home)
    _save_proxies(home)
    write(home, content)
    _systemctl("enable", file.name)
    when = (
        "when this machine starts"
        if os.geteuid() == 0
        else "when you log in (with the machine: loginctl enable-linger)"
    )
    return f"wrote {file}: the cluster comes back {when}; mk8s down removes it"


def write(home: Home, content: str) -> None:
    """Replace the cluster's unit, and have systemd read it."""
    file = unit(home)
    file.parent.mkdir(parents=True, exist_ok=True)
    statefile.write(file, os.fsencode(content), mode=0o644)
    file.chmod(0o644)
    _systemctl("daemon-reload")


def start(home: Home) -> None:
    """Activate the unit of a running cluster, so that the next shutdown runs its ``ExecStop``.

    The cluster's lock must be free.
    """
    try:
        _systemctl("start", unit(home).name)
    except ClusterError as error:
        raise ClusterError(
            f"{error}\nThe cluster runs, but systemd does not start {unit(home)}. "
            f"If a policy such as SELinux refuses it, do without --boot; mk8s down --name {home.name} removes the unit."
        ) from None


def stop(home: Home) -> None:
    """Stop the cluster's systemd unit, if there is one, and clear its failed state.

    Otherwise systemd would keep listing the unit as "not-found" after its file is deleted.
    """
    if BOOTED.is_dir() and unit(home).exists():
        try:
            _systemctl("stop", unit(home).name)
        except ClusterError:
            if _is_active(home):  # otherwise there is nothing to stop, as when systemd refused to start it too
                raise
        with contextlib.suppress(ClusterError):  # systemd may have unloaded it already
            _systemctl("reset-failed", unit(home).name)


def _is_active(home: Home) -> bool:
    try:
        _systemctl("is-active", unit(home).name)
    except ClusterError:
        return False
    return True


def disable(home: Home) -> bool:
    """Disable and delete the cluster's boot unit. Return False if there was none."""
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
        result = programs.run(command, timeout=control.TIMEOUT)
    except FileNotFoundError as error:
        raise ClusterError(f"{' '.join(command)}: {error}") from None
    if result.code:
        raise ClusterError(f"{' '.join(command)}: {result.errors}")

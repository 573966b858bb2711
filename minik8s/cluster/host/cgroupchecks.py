"""The host checks of the cgroups that enforce pods' resource limits."""

import os
from pathlib import Path

from minik8s.cluster.host import remedies, scope, trials
from minik8s.cluster.host.findings import RESTART, UNKNOWN, Finding, Host, has_flag
from minik8s.cluster.host.remedies import Command
from minik8s.util.linux import cgroups
from minik8s.util.linux.privileges import outer_user

_LIMITS = {"cpu": "CPU requests and limits", "memory": "memory limits on short peaks", "pids": "process limits"}


def _lost_limits(condition: str, missing: list[str]) -> Finding:
    lost = f"{', '.join(_LIMITS[name] for name in missing)} are not enforced"
    kinds = " or ".join({"cpu": "CPU", "pids": "process"}[name] for name in missing if name != "memory")
    return Finding(condition, lost, brief=f"pods have no {kinds or 'exact memory'} limits")


def _absent_controllers(absent: list[str], missing: list[str]) -> Finding:
    finding = _lost_limits(f"no cgroup controller for {', '.join(absent)}", missing)
    disabled = [name for name in absent if name in remedies.disabled_controllers()]
    return finding._replace(fix=remedies.controllers(disabled) if disabled else UNKNOWN)


def _unusable_cgroups(hierarchies: cgroups.Hierarchies, *, joins: bool) -> Finding | None:
    if error := trials.create_cgroups(hierarchies, joins=joins):
        return Finding(f"a container's cgroup cannot be set up ({error})", "pods may not start", UNKNOWN)
    return None


def controllers(host: Host) -> Finding | None:
    """Check root's cgroups."""
    hierarchies = cgroups.mounted()
    if not (missing := cgroups.missing_controllers(root=True)):
        return _unusable_cgroups(hierarchies, joins=host.is_thorough)
    if not (why_not := cgroups.writable(hierarchies).why_not):
        return _absent_controllers(missing, missing)
    mounts = sorted(set(hierarchies.mounts.values()))
    commands = [Command(("mount", "-o", "remount,bind,rw", path)) for path in mounts if has_flag(path, os.ST_RDONLY)]
    if not mounts:
        commands.append(Command(("mount", "-t", "cgroup2", "none", "/sys/fs/cgroup")))
    return _lost_limits(why_not, missing)._replace(fix=remedies.shown(commands) or UNKNOWN)


def delegation(host: Host) -> Finding | None:
    """Check the cgroups that systemd delegates to a plain user."""
    hierarchies = cgroups.mounted()
    if not (missing := cgroups.missing_controllers(root=False)):
        # Only systemd may move a process there from a login session.
        return _unusable_cgroups(cgroups.of_user_manager(hierarchies), joins=False)
    return _undelegated(hierarchies, missing)._replace(is_told_by_pods=True)


def _undelegated(hierarchies: cgroups.Hierarchies, missing: list[str]) -> Finding:
    if hierarchies.version != 2:
        return _lost_limits("without root, limits need cgroup v2", missing)._replace(fix=remedies.up_as_root())
    if not scope.BOOTED.is_dir():
        return _lost_limits("without root, limits need systemd", missing)._replace(fix=remedies.up_as_root())
    if absent := hierarchies.missing():
        return _absent_controllers(absent, missing)
    if not Path(f"/run/user/{outer_user()}/systemd").is_dir():
        finding = _lost_limits("you have no systemd user manager", missing)
        return finding._replace(commands=remedies.lingering(), then=RESTART)
    finding = _lost_limits(f"systemd does not delegate {', '.join(missing)} to you", missing)
    # A user manager that lingers is not restarted by a new login.
    return finding._replace(commands=remedies.DELEGATION, then="reboot, if this warning stays")

"""The ``RuntimeDefault`` seccomp profile, which allows the same calls as Docker's and containerd's.

Theirs lists about 360 allowed calls. This lists the complement: any known call that is not named here is allowed.
"""

import errno
from functools import cache
from typing import Any

from minik8s.kubelet.cri.native.seccomp import system_calls

_NEVER = """
    _sysctl add_key afs_syscall bdflush break create_module file_getattr file_setattr ftime get_kernel_syms get_tls
    getpmsg gtty idle io_uring_enter io_uring_register io_uring_setup kexec_file_load kexec_load keyctl lock
    migrate_pages move_pages mpx nfsservctl nice oldfstat oldlstat oldolduname oldstat olduname open_tree_attr
    pciconfig_iobase pciconfig_read pciconfig_write pivot_root prof profil putpmsg query_module readdir request_key
    security sgetmask sigaction signal sigpending sigsuspend ssetmask stty swapoff swapon sysfs tuxcall ulimit uprobe
    uselib userfaultfd usr26 usr32 ustat vm86 vm86old vserver
"""
_WITH_CAPABILITY = {
    "BPF": "bpf",
    "DAC_READ_SEARCH": "open_by_handle_at",
    "PERFMON": "perf_event_open",
    "SYSLOG": "syslog",
    "SYS_ADMIN": """
        bpf clone clone3 fanotify_init fsconfig fsmount fsopen fspick lookup_dcookie mount mount_setattr move_mount
        open_tree perf_event_open quotactl quotactl_fd setdomainname sethostname setns syslog umount umount2 unshare
    """,
    "SYS_BOOT": "reboot",
    "SYS_CHROOT": "chroot",
    "SYS_MODULE": "delete_module finit_module init_module",
    "SYS_NICE": "get_mempolicy mbind set_mempolicy set_mempolicy_home_node",
    "SYS_PACCT": "acct",
    "SYS_PTRACE": "kcmp pidfd_getfd process_madvise",
    "SYS_RAWIO": "ioperm iopl",
    "SYS_TIME": "clock_settime clock_settime64 settimeofday stime",
    "SYS_TTY_CONFIG": "vhangup",
}
_NEW_NAMESPACES = 0x7E020000  # CLONE_NEWNS, CGROUP, UTS, IPC, USER, PID, NET
_AF_ALG = 38
_AF_VSOCK = 40
_AF_MCTP = 45
_PERSONALITIES = (0x0, 0x8, 0x20000, 0x20008, 0xFFFFFFFF)
_ALLOW = "SCMP_ACT_ALLOW"


def _allow_if(name: str, operator: str, value: int) -> dict[str, Any]:
    """Return a profile entry that allows a call if its first argument compares to ``value`` by ``operator``."""
    return {"names": [name], "action": _ALLOW, "args": [{"index": 0, "op": "SCMP_CMP_" + operator, "value": value}]}


@cache
def default_profile() -> dict[str, Any]:
    """Return the profile in Docker's JSON format."""
    with_capability = {name: names.split() for name, names in _WITH_CAPABILITY.items()}
    conditional = {"personality", "socket", "clone", "clone3"}.union(*with_capability.values())
    no_admin = {"excludes": {"caps": ["CAP_SYS_ADMIN"]}}
    return {
        "defaultAction": "SCMP_ACT_ERRNO",
        "architectures": ["SCMP_ARCH_X86", "SCMP_ARCH_ARM"],
        "syscalls": [
            {"names": sorted(system_calls().keys() - conditional - set(_NEVER.split())), "action": _ALLOW},
            *(
                {"names": names, "action": _ALLOW, "includes": {"caps": ["CAP_" + name]}}
                for name, names in with_capability.items()
            ),
            *(_allow_if("personality", "EQ", value) for value in _PERSONALITIES),
            # Every address family up to MCTP's, but the kernel's crypto and the hypervisor's sockets
            _allow_if("socket", "LT", _AF_ALG),
            *(_allow_if("socket", "EQ", each) for each in range(_AF_ALG + 1, _AF_MCTP + 1) if each != _AF_VSOCK),
            {**_allow_if("clone", "MASKED_EQ", _NEW_NAMESPACES), **no_admin},
            # clone3's flags are in memory, which a filter cannot read. On ENOSYS, programs fall back to clone.
            {"names": ["clone3"], "action": "SCMP_ACT_ERRNO", "errnoRet": errno.ENOSYS, **no_admin},
        ],
    }

"""An imitation of macOS on Apple silicon, for the code of minik8s and of its tests.

Other code sees Linux, because the standard library, uvloop and psutil are built for it. Two mechanisms do the work:

- Our modules import views of ``sys``, ``os``, ``socket`` and others, which lack Linux's names and have macOS's.
- An audit hook refuses what macOS would refuse, or would do differently without an error.
"""

import builtins
import errno
import os
import sys
import types

_OUR_PACKAGES = ("minik8s", "tests")
#: A call through these modules counts as their caller's.
_TRANSPARENT = {
    "asyncio", "contextlib", "ctypes", "genericpath", "glob", "multiprocessing", "os", "pathlib", "posixpath", "shutil",
    "sitecustomize", "socket", "subprocess", "tempfile",
}  # fmt: skip
#: Module -> prefixes of the names that it lacks.
_LINUX_NAMES = {
    "fcntl": ("F_ADD_SEALS", "F_GET_SEALS", "F_SEAL_", "F_GETPIPE_SZ", "F_SETPIPE_SZ", "FICLONE"),
    "mmap": ("MAP_POPULATE", "MADV_HUGEPAGE", "MADV_DONTFORK"),
    "os": (
        "CLONE_", "EFD_", "MFD_", "O_DIRECT$", "O_NOATIME", "O_PATH", "O_TMPFILE", "POSIX_FADV_", "P_PIDFD",
        "copy_file_range", "eventfd", "fdatasync", "getrandom", "getres", "getxattr", "listxattr", "memfd_", "pidfd_",
        "pipe2", "posix_fa", "removexattr", "sched_getaffinity", "sched_setaffinity", "setns", "setres", "setxattr",
        "splice", "timerfd_", "unshare", "waitid",
    ),
    "resource": ("RUSAGE_THREAD", "prlimit"),
    "select": ("EPOLL", "epoll"),
    "signal": ("SIGCLD", "SIGPOLL", "SIGPWR", "SIGRTM", "pidfd_", "sigtimedwait", "sigwaitinfo"),
    "socket": (
        "AF_NETLINK", "AF_PACKET", "IP_TRANSPARENT", "MSG_CMSG_CLOEXEC", "MSG_MORE", "NETLINK_", "SOCK_CLOEXEC",
        "SOCK_NONBLOCK", "SO_DOMAIN", "SO_MARK", "SO_PASSCRED", "SO_PEERCRED", "SO_PROTOCOL", "TCP_CORK", "TCP_INFO",
        "TCP_KEEPIDLE", "TCP_QUICKACK", "TCP_USER_TIMEOUT",
    ),
    "sys": (),
    "time": ("CLOCK_BOOTTIME", "CLOCK_TAI", "pthread_getcpuclockid"),
}  # fmt: skip
_LINUX_FOLDERS = ("/proc/", "/sys/", "/run/", "/dev/shm/")
_LINUX_FUNCTIONS = ("capget", "capset", "inotify_", "malloc_trim", "memfd_", "prctl", "setns", "syncfs", "umount2", "unshare")  # fmt: skip
_LINUX_PROGRAMS = {"busctl", "ip", "iptables", "iptables-restore", "nft", "nsenter", "ss", "systemctl", "unshare"}
_SOCKET_PATH_BYTES = 104
_OPEN_MAX = 10240
_UNLIMITED = 2**63 - 1
_F_FULLFSYNC = 51
_AF_UNIX, _SOCK_SEQPACKET = 1, 5

_real_import = builtins.__import__
_views = {}
_is_forked = False


def _package(namespace):
    """Return the top-level package of the module with these globals, even if it runs as ``__main__``."""
    name = getattr(namespace.get("__spec__"), "name", None) or namespace.get("__name__") or ""
    return name.partition(".")[0]


def _is_our_call():
    frame = sys._getframe(1)
    while frame and _package(frame.f_globals) in _TRANSPARENT:
        frame = frame.f_back
    return frame is not None and _package(frame.f_globals) in _OUR_PACKAGES


def _refuse(number, subject=None):
    if _is_our_call():
        raise OSError(number, os.strerror(number), *([subject] if subject else []))


# -- views of modules --


def _view(module, additions):
    """Return a stand-in for a module. Assignments reach the module itself, so that tests can patch it."""
    missing = _LINUX_NAMES[module.__name__]

    class View(types.ModuleType):
        @property
        def __dict__(self):  # monkeypatch looks here to learn whether to restore a name or to delete it
            return {name: value for name, value in vars(module).items() if hasattr(self, name)} | additions

        def __getattr__(self, name):
            if name in additions:
                return additions[name]
            if f"{name}$".startswith(missing):
                raise AttributeError(f"module {module.__name__!r} has no attribute {name!r} on macOS")
            return getattr(module, name)

        def __setattr__(self, name, value):
            if name in additions:
                additions[name] = value
            else:
                setattr(module, name, value)

        def __delattr__(self, name):
            delattr(module, name)

    return View(module.__name__)


def _additions(module):
    """Return the names that a module has only on macOS, or with another meaning there."""

    def control(descriptor, command, *arguments):
        return os.fsync(descriptor) if command == _F_FULLFSYNC else module.fcntl(descriptor, command, *arguments)

    def get_limit(kind):
        soft, hard = module.getrlimit(kind)
        return soft, _UNLIMITED if kind == module.RLIMIT_NOFILE else hard

    def set_limit(kind, limits):
        if kind == module.RLIMIT_NOFILE:
            if limits[0] > _OPEN_MAX:
                raise ValueError("current limit exceeds maximum limit")
            hard = module.getrlimit(kind)[1]
            limits = (min(limits[0], hard), min(limits[1], hard))
        module.setrlimit(kind, limits)

    return {
        "fcntl": {"F_FULLFSYNC": _F_FULLFSYNC, "fcntl": control},
        "os": {"uname": lambda: os.uname_result(("Darwin", os.uname().nodename, "24.0.0", "", "arm64"))},
        "resource": {"getrlimit": get_limit, "setrlimit": set_limit},
        "socket": {"TCP_KEEPALIVE": getattr(module, "TCP_KEEPIDLE", None)},  # its name there
        "sys": {"platform": "darwin"},
    }.get(module.__name__, {})


def _import(name, globals=None, locals=None, fromlist=(), level=0):
    module = _real_import(name, globals, locals, fromlist, level)
    if level or name not in _LINUX_NAMES or _package(globals or {}) not in _OUR_PACKAGES:
        return module
    if name not in _views:
        _views[name] = _view(module, _additions(module))
    return _views[name]


# -- files --


def _text(path):
    return os.fsdecode(path) if isinstance(path, str | bytes | os.PathLike) else ""


def _check_exists(path, *_):
    if f"{_text(path)}/".startswith(_LINUX_FOLDERS):
        _refuse(errno.ENOENT, _text(path))


def _check_case(path, *_):
    """Refuse to create a name that differs from an existing one only in case: on APFS they are one file."""
    folder, name = os.path.split(_text(path))
    if (
        not os.path.isabs(folder)
        or os.path.lexists(path)
        or not os.access(folder, os.R_OK)
        or not os.path.isdir(folder)
    ):
        return
    if name.casefold() in map(str.casefold, os.listdir(folder)):
        _refuse(errno.EEXIST, _text(path))


def _check_open(path, mode, flags):
    _check_exists(path)
    if flags & os.O_CREAT:
        _check_case(path)


def _hide_linux_folders(name):
    """Wrap a function of ``os`` that raises no audit event."""
    function = getattr(os, name)

    def checked(path, *arguments, **keywords):
        try:
            _check_exists(path)
        except FileNotFoundError:
            if name == "access":
                return False
            raise
        return function(path, *arguments, **keywords)

    for functions in (os.supports_fd, os.supports_dir_fd, os.supports_follow_symlinks, os.supports_effective_ids):
        if function in functions:
            functions.add(checked)
    setattr(os, name, checked)


# -- sockets --


def _check_socket_type(_, family, kind, protocol):
    if (family, kind) == (_AF_UNIX, _SOCK_SEQPACKET):
        _refuse(errno.EPROTONOSUPPORT)


def _check_address(_, address):
    if isinstance(address, tuple):
        if str(address[0]).startswith("127.") and address[0] != "127.0.0.1":
            _refuse(errno.EADDRNOTAVAIL)
        return
    _check_exists(address)
    if _text(address).startswith("\0"):  # an abstract socket
        _refuse(errno.ENOENT)
    if len(os.fsencode(_text(address))) >= _SOCKET_PATH_BYTES:
        _refuse(errno.ENAMETOOLONG)


# -- programs and libraries --


def _check_program(executable, *_):
    if os.path.basename(_text(executable)) in _LINUX_PROGRAMS:
        _refuse(errno.ENOENT, _text(executable))


def _check_symbol(_, name):
    if str(name).startswith(_LINUX_FUNCTIONS) and _is_our_call():
        raise AttributeError(f"dlsym(RTLD_DEFAULT, {name}): symbol not found")


def _note_fork():
    global _is_forked
    _is_forked = _is_our_call()


def _check_not_forked(subject, *_):
    """End a child that goes on working after fork instead of calling exec. macOS's frameworks would crash it, at times."""
    if _is_forked:
        os.write(2, f"imitation of macOS: a forked process uses {subject} before exec\n".encode())
        os._exit(134)


_CHECKS = {
    "_thread.start_new_thread": _check_not_forked,
    "ctypes.dlsym": _check_symbol,
    "exec": _check_not_forked,
    "import": _check_not_forked,
    "open": _check_open,
    "os.listdir": _check_exists,
    "os.mkdir": _check_case,
    "os.rename": lambda source, target, *_: _check_case(target),
    "os.scandir": _check_exists,
    "socket.__new__": _check_socket_type,
    "socket.bind": _check_address,
    "socket.connect": _check_address,
    "socket.getaddrinfo": _check_not_forked,
    "subprocess.Popen": _check_program,
}


def _audit(event, arguments):
    if check := _CHECKS.get(event):
        check(*arguments)


for _name in ("access", "stat", "lstat", "readlink"):
    _hide_linux_folders(_name)
builtins.__import__ = _import
os.register_at_fork(after_in_child=_note_fork)
sys.addaudithook(_audit)

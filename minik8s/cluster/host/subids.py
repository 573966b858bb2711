"""Finds a user's subordinate ids where ``newuidmap`` looks for them. Source: subuid(5) and getsubids(1).

They are in ``/etc/subuid`` and ``/etc/subgid``, unless ``/etc/nsswitch.conf`` names another provider, as with
``subid: sss`` on a host of FreeIPA. ``newuidmap`` then ignores the files, and only ``getsubids`` lists the ranges.
"""

import pwd
import re
import shutil
from pathlib import Path

from minik8s.cluster.host import remedies
from minik8s.cluster.host.remedies import Command
from minik8s.util.host import programs

#: Images use the ids up to 65535, and the user's own stands for 0.
_NEEDED = (1 << 16) - 1
_NSSWITCH = Path("/etc/nsswitch.conf")
_PROVIDER = re.compile(r"^subid:[ \t]*(\S+)", re.MULTILINE | re.IGNORECASE)
#: A line of ``getsubids``, such as ``0: ada 100000 65536``. A name from a directory may have spaces.
_LISTED_RANGE = re.compile(r"^\d+: .* (\d+) (\d+)$", re.MULTILINE)
_PROVIDER_TIMEOUT = 30.0

#: The first id, and the count.
type Range = tuple[int, int]


class Unavailable(Exception):
    """The user has no usable range. ``commands`` mend that as root; if none can, ``fix`` says what does."""

    def __init__(self, cause: str, commands: tuple[Command, ...] = (), fix: str = "") -> None:
        super().__init__(cause)
        self.commands = commands
        self.fix = fix or remedies.shown(commands)


def find(user: int) -> tuple[Range, Range]:
    """Return the user's range of uids and that of gids, each as large as images need. Raises Unavailable."""
    try:
        name = pwd.getpwuid(user).pw_name
    except KeyError:
        fix = f"give user {user} a line in /etc/passwd, which newuidmap needs"
        raise Unavailable("your user has no name", fix=fix) from None
    provider = _provider()
    if provider and shutil.which("getsubids"):
        return _from_provider(provider, name), _from_provider(provider, name, "-g")
    try:
        # newuidmap, too, reads the files if the provider's library is not installed.
        return _from_file("/etc/subuid", {name, str(user)}), _from_file("/etc/subgid", {name, str(user)})
    except Unavailable:
        if not provider:
            raise
    cause = f"getsubids is missing, which lists your ids from the provider {provider}"
    raise Unavailable(cause, fix="install the package that has it: uidmap on Debian, shadow-utils-subid on Fedora")


def _provider() -> str:
    """Return the provider that takes the place of the files, or an empty string."""
    try:
        line = _PROVIDER.search(_NSSWITCH.read_text(errors="replace"))
    except FileNotFoundError, PermissionError:
        return ""
    return line[1] if line and line[1] != "files" else ""


def _from_provider(provider: str, name: str, *flags: str) -> Range:
    result = programs.run(["getsubids", *flags, name], timeout=_PROVIDER_TIMEOUT)
    for first, count in _LISTED_RANGE.findall(result.output):
        if int(count) >= _NEEDED:
            return int(first), _NEEDED
    # getsubids fails in the same way for a user without ids as for a directory that does not answer.
    answer = f" (getsubids: {' '.join(result.errors.split())})" if result.code else ""
    raise Unavailable(
        f"the provider {provider}, which {_NSSWITCH} names, gives you no 65536 ids{answer}",
        fix=f"ask your directory's administrator for a range, until getsubids {name} lists it",
    )


def _from_file(file: str, names: set[str]) -> Range:
    try:
        lines = Path(file).read_text(errors="replace").splitlines()
    except FileNotFoundError:
        lines = []
    except PermissionError:
        raise Unavailable(f"you may not read {file}", (Command(("chmod", "a+r", file)),)) from None
    except OSError as error:
        raise Unavailable(f"{file} cannot be read ({error.strerror})", fix=f"repair {file}") from None
    for line in lines:
        name, _, numbers = line.partition(":")
        first, _, count = numbers.strip().partition(":")
        if name in names and first.isdecimal() and count.isdecimal() and int(count) >= _NEEDED:
            return int(first), _NEEDED
    raise Unavailable("/etc/subuid and /etc/subgid give you no 65536 ids", remedies.subordinate_id_range())

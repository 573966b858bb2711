"""A script that runs its arguments as the user who is root in a rootless cluster's user namespace.

It makes a nested namespace in which that user has the same ids as on the machine. Programs need those to find the
user's session: gpg looks for its agent in ``/run/user/UID``, and D-Bus authenticates by the id.
"""

import ctypes
import os
import sys

_CLONE_NEWUSER = 0x10000000


def _outer_root(map_name: str) -> str:
    with open(f"/proc/self/{map_name}", encoding="ascii") as ranges:
        return next(outside for inside, outside, _count in map(str.split, ranges) if inside == "0")


def _main() -> None:
    maps = {name: f"{_outer_root(name)} 0 1" for name in ("uid_map", "gid_map")}
    if ctypes.CDLL(None, use_errno=True).unshare(_CLONE_NEWUSER):  # many programs work with any id
        print(f"cannot run it with your user id: {os.strerror(ctypes.get_errno())}", file=sys.stderr, flush=True)
    else:
        for name, text in {"setgroups": "deny", **maps}.items():
            with open(f"/proc/self/{name}", "w", encoding="ascii") as file:
                file.write(text)
    try:
        os.execv(sys.argv[1], sys.argv[1:])
    except OSError as error:
        sys.exit(error.strerror)


if __name__ == "__main__":
    _main()

"""Writes sysctls in this process's network namespace."""

from pathlib import Path


def put(settings: dict[str, str]) -> None:
    """Write sysctls such as ``{"net/ipv4/ip_forward": "1"}``.

    Values already set are skipped, since ``/proc/sys`` may be read-only.
    """
    for name, value in settings.items():
        path = Path("/proc/sys", name)
        if not path.exists() and name.startswith("net/ipv6/"):  # a kernel without IPv6
            continue
        if path.read_text().strip() == value:
            continue
        try:
            path.write_text(value)
        except OSError as error:
            raise OSError(error.errno, f"set {name.replace('/', '.')}={value}: {error.strerror}") from error

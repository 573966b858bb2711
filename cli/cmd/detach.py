"""``--detach-keys``: the keys that end an attached terminal's session, and leave its process running."""

from minik8s.cli.util.errors import CliError

_DEFAULT = "ctrl-p,ctrl-q"
_NAMED_KEYS = {f"ctrl-{key}": code for code, key in enumerate("@abcdefghijklmnopqrstuvwxyz[\\]^_")} | {"DEL": 127}


class DetachKeys:
    """Looks for a sequence such as ``ctrl-a,d`` in a terminal's input. Raises CliError for an unknown key."""

    def __init__(self, keys: str) -> None:
        self._sequence = bytes(map(_code, (keys or _DEFAULT).split(",")))
        self._held = b""
        self.are_typed = False

    def filter(self, data: bytes) -> bytes:
        """Return the input to pass on. Keys that may begin the sequence are held back until the next call."""
        data, found, _ = (self._held + data).partition(self._sequence)
        if found:
            self.are_typed = True
            return data
        beginnings = (self._sequence[:length] for length in reversed(range(len(self._sequence))))
        self._held = next(filter(data.endswith, beginnings))
        return data.removesuffix(self._held)


def _code(key: str) -> int:
    if len(key) == 1 and key.isascii():
        return ord(key)
    if key not in _NAMED_KEYS:
        raise CliError(f"--detach-keys has the unknown key {key!r}: write characters or ctrl-X, as in {_DEFAULT}")
    return _NAMED_KEYS[key]

"""A PyYAML-compatible loader class that parses with :mod:`componentbase.formats.reader`.

It is kept for programs that pass it to ``yaml.load``. New code should call the reader directly.
"""

from typing import Any

from minik8s.componentbase.formats import reader
from minik8s.componentbase.formats.reader.scalars import resolve


def is_number(text: str) -> bool:
    """Report whether YAML would parse the unquoted text as a number."""
    return type(resolve(text)) in (int, float)


class _Loader:
    """A PyYAML-compatible loader. ``twice`` lists the duplicate keys with their line numbers."""

    def __init__(self, stream: Any) -> None:
        import yaml

        try:
            self._pending = reader.documents(stream.read() if hasattr(stream, "read") else stream, "")[::-1]
        except reader.ReadError as error:
            raise yaml.YAMLError(str(error)) from None
        self.twice: list[str] = []

    def check_data(self) -> bool:
        return bool(self._pending)

    def get_data(self) -> Any:
        document = self._pending.pop() if self._pending else reader.Document(None)
        self.twice += [f'line {line}: key "{key}" already set in map' for line, key, _ in document.duplicates]
        return document.value

    get_single_data = get_data

    def dispose(self) -> None:
        self._pending = []


def loader() -> Any:
    """Return the loader class for ``yaml.load`` and ``yaml.load_all``."""
    return _Loader

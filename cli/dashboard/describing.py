"""Gives the page what ``mk8s describe`` prints about an object, cut into its top-level fields."""

import textwrap
from typing import Any, override

from minik8s.cli.dashboard import secrets
from minik8s.cli.describers import describer_of
from minik8s.cli.describers.generic import describe_generic
from minik8s.cli.describers.writer import PrefixWriter, align
from minik8s.cli.util.errors import CliError
from minik8s.cli.util.session import Session
from minik8s.kubeclient.rest import ApiError

_FORBIDDEN = 403


class _FieldWriter(PrefixWriter):
    """Keeps each top-level field's lines apart. It leaves out labels and annotations, which the page has itself."""

    def __init__(self) -> None:
        super().__init__()
        self._fields: list[tuple[str, list[str]]] = []

    @override
    def line(self, level: int, *cells: Any) -> None:
        super().line(level, *cells)
        line = self._lines.pop()
        title, _, value = line.partition("\t")
        if title and not level:
            self._fields.append((title, [value] if value else []))
        elif line:
            self._fields[-1][1].append(line.removeprefix("\t"))

    def fields(self) -> list[dict[str, Any]]:
        """Return each field's ``title`` and aligned ``text``. A sentence that stands by itself has no title."""
        fields = []
        for title, lines in self._fields:
            if title in ("Labels:", "Annotations:"):
                continue
            text = textwrap.dedent("\n".join(line.rstrip() for line in align(lines)))
            is_sentence = not lines and not title.endswith(":")
            fields.append({"title": "", "text": title} if is_sentence else {"title": title.rstrip(":"), "text": text})
        return fields


async def describe(session: Session, path: str) -> dict[str, Any]:
    """Return the ``fields`` of the object at ``path``.

    If its describer may not read a related object, they are the object's own fields, and ``refusal`` says why.
    """
    if secrets.holds_secrets(path):
        raise CliError("Secrets are not described here")
    obj = await session.client.json("GET", path)
    writer = _FieldWriter()
    try:
        await describer_of(obj["apiVersion"].rpartition("/")[0], obj["kind"])(session, obj, writer)
    except ApiError as error:
        if error.code != _FORBIDDEN:
            raise
        writer = _FieldWriter()
        await describe_generic(session, obj, writer)
        return {"fields": writer.fields(), "refusal": error.message}
    return {"fields": writer.fields(), "refusal": ""}

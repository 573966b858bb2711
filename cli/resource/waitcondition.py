"""The conditions of ``mk8s wait --for``, which the test fixture's ``wait_for`` takes too."""

import re

from minik8s.apimachinery.jsonpath import IndexOutOfBounds, JSONPath, JSONPathError, show
from minik8s.apimachinery.meta import Object
from minik8s.cli.util.errors import CliError


class WaitCondition:
    """A parsed ``--for`` value. ``reached(object)`` returns whether the object satisfies it."""

    def __init__(self, text: str) -> None:
        kind, _, argument = text.partition("=")
        self.kind = kind.lower()
        self._value = ""
        if self.kind == "condition":
            self._name, _, value = argument.partition("=")
            self._value = value or "True"
        elif self.kind == "jsonpath":
            # The value follows the first = that is not part of a filter's comparison.
            value_start = re.search(r"(?<![=!<>])=(?!=)", argument)
            closing = argument.rfind("}") + 1 or (value_start.start() if value_start else len(argument))
            try:
                self._path = JSONPath.relaxed(argument[:closing].lstrip("'\""))
            except JSONPathError as error:
                raise CliError(f"--for {text}: {error}") from None
            self._value = argument[closing:].lstrip("'\"").removeprefix("=").strip("'\"")
        elif self.kind not in ("delete", "create"):
            raise CliError(f'unrecognized condition: "{text}"')

    def reached(self, obj: Object) -> bool:
        if self.kind == "condition":
            conditions = (obj.get("status") or {}).get("conditions") or []
            generation = obj["metadata"].get("generation", 0)
            return any(
                condition["type"].lower() == self._name.lower()
                and condition["status"].lower() == self._value.lower()
                and condition.get("observedGeneration", generation) >= generation
                for condition in conditions
            )
        if self.kind == "jsonpath":
            try:
                values = self._path.values(obj, missing_ok=True)
            except IndexOutOfBounds:  # the list may still grow
                return False
            except JSONPathError as error:
                raise CliError(f"--for jsonpath={self._path.template}: {error}") from None
            return bool(values) and (not self._value or [show(value) for value in values] == [self._value])
        return True

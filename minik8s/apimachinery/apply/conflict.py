"""Apply conflicts: fields that another manager owns with a different value, and the error returned to the client."""

from typing import Any

from minik8s.apimachinery import errors
from minik8s.apimachinery.apply import fieldset
from minik8s.apimachinery.apply.fieldset import FieldSet
from minik8s.apimachinery.apply.managed import Manager


class Conflicts(Exception):
    """The apply conflicts with other managers and needs force. ``owners`` has the fields that each would lose."""

    def __init__(self, owners: dict[Manager, FieldSet]) -> None:
        self.owners = dict(sorted(owners.items(), key=lambda item: item[0].identifier()))
        super().__init__(_message(self.owners))

    def without(self, allowed: FieldSet) -> Conflicts | None:
        """Return the conflicts that remain after ignoring the ``allowed`` fields, or None if there are none."""
        remaining = {manager: fieldset.difference(fields, allowed) for manager, fields in self.owners.items()}
        remaining = {manager: fields for manager, fields in remaining.items() if fields}
        return Conflicts(remaining) if remaining else None

    def status(self) -> errors.StatusError:
        """Return the 409 error, with one cause for each conflicting field."""
        causes: list[dict[str, Any]] = [
            {"reason": "FieldManagerConflict", "message": f"conflict with {manager}", "field": fieldset.render(path)}
            for manager, fields in self.owners.items()
            for path in fieldset.paths(fields)
        ]
        return errors.apply_conflict(causes, str(self))


def _message(owners: dict[Manager, FieldSet]) -> str:
    paths_by_manager = {manager: list(fieldset.paths(fields)) for manager, fields in owners.items()}
    count = sum(map(len, paths_by_manager.values()))
    if count == 1:
        manager, paths = next(iter(paths_by_manager.items()))
        return f"Apply failed with 1 conflict: conflict with {manager}: {fieldset.render(paths[0])}"

    lines = []
    for manager, paths in paths_by_manager.items():
        lines.append(f"conflicts with {manager}:")
        lines.extend(f"- {fieldset.render(path)}" for path in paths)
    return f"Apply failed with {count} conflicts: " + "\n".join(lines)

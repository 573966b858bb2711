"""Reads the manifests and the step file of ``mk8s operator check``. Each error in a step file gives its line."""

import difflib
import os
from collections.abc import Sequence
from typing import Any

from minik8s.apimachinery.meta import Object
from minik8s.cli.resource import manifests
from minik8s.cli.util.errors import CliError
from minik8s.componentbase.formats import reader
from minik8s.operatorcheck._steps import Change, Step, Target, applying

#: A step's action -> the other fields that it takes.
_FIELDS = {"apply": ("name",), "patch": ("with", "namespace", "name"), "delete": ("namespace", "name")}
_EXAMPLE = "such as 'steps: [{patch: widget/a, with: {spec: {replicas: 2}}}, {delete: widget/a}]'"


def read_objects(paths: Sequence[str]) -> list[Object]:
    """Read files, directories and kustomizations. Raises CliError if one holds no object, or an incomplete one."""
    objects = []
    for path in paths:
        found = manifests.read([path])
        if not found:
            raise CliError(f"{path} holds no objects")
        if problem := next(filter(None, map(_incomplete, found)), ""):
            raise CliError(f"{path}: {problem}")
        objects += found
    return objects


def _incomplete(obj: Any) -> str:
    if not isinstance(obj, dict) or not all(
        isinstance(obj.get(key), str) and obj[key] for key in ("apiVersion", "kind")
    ):
        return "an object needs apiVersion and kind"
    metadata = obj.get("metadata")
    name = metadata.get("name") or metadata.get("generateName") if isinstance(metadata, dict) else None
    return "" if name and isinstance(name, str) else f"a {obj['kind']} needs metadata.name"


def read_steps(path: str) -> list[Step]:
    """Read a step file. Paths in it are relative to it. Raises CliError or ReadError."""
    documents = reader.documents(reader.read_bytes(path), path)
    if len(documents) > 1:
        raise CliError(f"{path}:{documents[1].line}: a second document: list all steps under one 'steps'")
    if not documents or not isinstance(documents[0].value, dict):
        raise CliError(f"{path}: a step file is a mapping with the field 'steps', {_EXAMPLE}")
    return _StepFile(path, documents[0]).steps()


class _StepFile:
    def __init__(self, path: str, document: reader.Document) -> None:
        self._path = path
        self._document = document

    def _error(self, place: Sequence[str | int], text: str) -> CliError:
        field = "".join(f"[{part}]" if isinstance(part, int) else f".{part}" for part in place).removeprefix(".")
        return CliError(f"{self._path}:{self._document.line_of(*place)}: {field}: {text}")

    def _only(self, mapping: Object, known: Sequence[str], *place: str | int) -> None:
        for key in mapping:
            if key not in known:
                near = difflib.get_close_matches(str(key).lower(), known, 1)
                hint = f"did you mean {near[0]}? " if near else ""
                raise self._error((*place, key), f"unknown field; {hint}valid fields: {', '.join(known)}")

    def steps(self) -> list[Step]:
        for line, key, by_merge in self._document.duplicates:
            if not by_merge:
                raise CliError(f"{self._path}:{line}: duplicate key {key}: does a '-' before it start a new step?")
        self._only(self._document.value, ("steps",))
        listed = self._document.value.get("steps")
        if not isinstance(listed, list) or not listed:
            raise self._error(("steps",), f"must be a list of at least one step, {_EXAMPLE}")
        return [self._step(step, "steps", number) for number, step in enumerate(listed)]

    def _step(self, step: Any, *place: str | int) -> Step:
        actions = [action for action in _FIELDS if action in step] if isinstance(step, dict) else []
        if isinstance(step, dict) and not actions:
            self._only(step, (*_FIELDS, "with", "namespace", "name"), *place)
        if len(actions) != 1:
            raise self._error(place, "a step needs exactly one of apply, patch and delete")
        [action] = actions
        self._only(step, (action, *_FIELDS[action]), *place)
        for key in ("name", "namespace"):
            if key in step and not (isinstance(step[key], str) and step[key]):
                raise self._error((*place, key), "must be a string")
        items = step[action] if isinstance(step[action], list) else [step[action]]
        if not items:
            raise self._error((*place, action), "names no object")
        if action == "apply":
            changes = applying([obj for item in items for obj in self._objects(item, *place, action)])
            return Step(step.get("name", action), changes)
        targets = [self._target(item, step.get("namespace", ""), *place, action) for item in items]
        if action == "delete":
            return Step(step.get("name", action), [Change("delete", target) for target in targets])
        if not isinstance(step.get("with"), dict) or not step["with"]:
            raise self._error((*place, "with"), "must be a merge patch, such as {spec: {replicas: 2}}")
        return Step(step.get("name", action), [Change("patch", target, step["with"]) for target in targets])

    def _objects(self, item: Any, *place: str | int) -> list[Object]:
        if isinstance(item, str) and item:
            try:
                return read_objects([os.path.join(os.path.dirname(self._path) or ".", item)])
            except CliError as error:
                raise self._error(place, str(error)) from None
        if not isinstance(item, dict):
            raise self._error(place, "must be a path or an object, or a list of them")
        if problem := _incomplete(item):
            raise self._error(place, problem)
        return [item]

    def _target(self, item: Any, namespace: str, *place: str | int) -> Target:
        kind, _, name = item.strip().partition("/") if isinstance(item, str) else ("", "", "")
        if not kind or not name or "/" in name or any(map(str.isspace, kind + name)):
            raise self._error(place, "must be KIND/NAME, such as widget/a, or a list of them")
        return Target(kind, name, namespace)

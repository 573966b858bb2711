"""Reads the manifests and the step file of ``mk8s operator check``. Each error in a step file gives its line."""

import difflib
import os
from collections.abc import Callable, Sequence
from typing import Any

from minik8s.apimachinery.meta import Object
from minik8s.operatorcheck import CheckError
from minik8s.operatorcheck.steps import Change, Step, Target, applying
from minik8s.util.formats import reader

#: A step's action -> the other fields that it takes.
_FIELDS = {"apply": ("name",), "patch": ("with", "namespace", "name"), "delete": ("namespace", "name")}
_EXAMPLE = "such as 'steps: [{patch: widget/a, with: {spec: {replicas: 2}}}, {delete: widget/a}]'"


#: Returns the objects of a file, a directory or a kustomization. Raises CheckError or ReadError.
type ManifestReader = Callable[[str], list[Object]]


def read_objects(paths: Sequence[str], read_manifests: ManifestReader) -> list[Object]:
    """Read files, directories and kustomizations. Raises CheckError if one holds no object, or an incomplete one."""
    objects = []
    for path in paths:
        manifests = read_manifests(path)
        if not manifests:
            raise CheckError(f"{path} holds no objects")
        for obj in manifests:
            if problem := _missing_field_error(obj):
                raise CheckError(f"{path}: {problem}")
        objects += manifests
    return objects


def _missing_field_error(obj: Any) -> str:
    """Return a message if an object lacks its type or its name, else an empty string."""
    if not (isinstance(obj, dict) and _is_text(obj.get("apiVersion")) and _is_text(obj.get("kind"))):
        return "an object needs apiVersion and kind"
    metadata = obj.get("metadata")
    if not (isinstance(metadata, dict) and _is_text(metadata.get("name") or metadata.get("generateName"))):
        return f"a {obj['kind']} needs metadata.name"
    if not isinstance(metadata.get("namespace"), str | None):
        return f"metadata.namespace of a {obj['kind']} must be a string: put it in quotes"
    return ""


def _is_text(value: object) -> bool:
    return isinstance(value, str) and value != ""


def read_steps(path: str, read_manifests: ManifestReader) -> list[Step]:
    """Read a step file. Paths in it are relative to it. Raises CheckError or ReadError."""
    documents = reader.documents(reader.read_bytes(path), path)
    if len(documents) > 1:
        raise CheckError(f"{path}:{documents[1].line}: a second document: list all steps under one 'steps'")
    if not documents or not isinstance(documents[0].value, dict):
        raise CheckError(f"{path}: a step file is a mapping with the field 'steps', {_EXAMPLE}")
    return _StepFile(path, documents[0], read_manifests).steps()


class _StepFile:
    """Turns a parsed step file into steps. A ``place`` is the path of keys and indexes to a value in it."""

    def __init__(self, path: str, document: reader.Document, read_manifests: ManifestReader) -> None:
        self._path = path
        self._document = document
        self._read_manifests = read_manifests

    def _error(self, place: Sequence[str | int], text: str) -> CheckError:
        field = "".join(f"[{part}]" if isinstance(part, int) else f".{part}" for part in place).removeprefix(".")
        return CheckError(f"{self._path}:{self._document.line_of(*place)}: {field}: {text}")

    def _reject_unknown_fields(self, mapping: Object, known: Sequence[str], *place: str | int) -> None:
        for key in mapping:
            if key not in known:
                suggestions = difflib.get_close_matches(str(key).lower(), known, 1)
                hint = f"did you mean {suggestions[0]}? " if suggestions else ""
                raise self._error((*place, key), f"unknown field; {hint}valid fields: {', '.join(known)}")

    def steps(self) -> list[Step]:
        for line, key, by_merge in self._document.duplicates:
            if not by_merge:
                raise CheckError(f"{self._path}:{line}: duplicate key {key}: does a '-' before it start a new step?")
        self._reject_unknown_fields(self._document.value, ("steps",))
        listed = self._document.value.get("steps")
        if not isinstance(listed, list) or not listed:
            raise self._error(("steps",), f"must be a list of at least one step, {_EXAMPLE}")
        return [self._step(step, "steps", number) for number, step in enumerate(listed)]

    def _action(self, step: Any, *place: str | int) -> str:
        """Validate a step's fields, and return its action."""
        actions = [action for action in _FIELDS if action in step] if isinstance(step, dict) else []
        if isinstance(step, dict) and not actions:
            self._reject_unknown_fields(step, (*_FIELDS, "with", "namespace", "name"), *place)
        if len(actions) != 1:
            raise self._error(place, "a step needs exactly one of apply, patch and delete")
        [action] = actions
        self._reject_unknown_fields(step, (action, *_FIELDS[action]), *place)
        for key in ("name", "namespace"):
            if key in step and not _is_text(step[key]):
                raise self._error((*place, key), "must be a string")
        return action

    def _step(self, step: Any, *place: str | int) -> Step:
        action = self._action(step, *place)
        name = step.get("name", action)
        items = step[action] if isinstance(step[action], list) else [step[action]]
        if not items:
            raise self._error((*place, action), "names no object")

        if action == "apply":
            objects = [obj for item in items for obj in self._objects(item, *place, action)]
            return Step(name, applying(objects))
        targets = [self._target(item, step.get("namespace", ""), *place, action) for item in items]
        if action == "delete":
            return Step(name, [Change("delete", target) for target in targets])
        patch = step.get("with")
        if not isinstance(patch, dict) or not patch:
            raise self._error((*place, "with"), "must be a merge patch, such as {spec: {replicas: 2}}")
        return Step(name, [Change("patch", target, patch) for target in targets])

    def _objects(self, item: Any, *place: str | int) -> list[Object]:
        if _is_text(item):
            path = os.path.join(os.path.dirname(self._path) or ".", item)
            try:
                return read_objects([path], self._read_manifests)
            except CheckError as error:
                raise self._error(place, str(error)) from None
        if not isinstance(item, dict):
            raise self._error(place, "must be a path or an object, or a list of them")
        if problem := _missing_field_error(item):
            raise self._error(place, problem)
        return [item]

    def _target(self, item: Any, namespace: str, *place: str | int) -> Target:
        kind, _, name = item.strip().partition("/") if isinstance(item, str) else ("", "", "")
        if not kind or not name or "/" in name or any(map(str.isspace, kind + name)):
            raise self._error(place, "must be KIND/NAME, such as widget/a, or a list of them")
        return Target(kind, name, namespace)

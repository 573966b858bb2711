"""Keeps the names of earlier releases working after a rename, so that the renamed code need not mention them.

The tables in ``renames/`` have one row for each old name. A table is read when a module of the package that its file
name starts with is first imported. Module names omit ``minik8s.``; only the last part of the left side is old::

    module    controllers.claims                  controllers.controller_ref
    name      apiserver.audit.event:Story         apiserver.audit.event:AuditContext
    member    kubelet.pods.runner:Pod.carry_out   sync_pod
    member    apiserver.response:Response.old     compat.legacy.apiserver:Response.old
    argument  cluster.up:wait.patience            timeout

A ``member`` row with a module on its right side takes a method from there. An ``argument`` row names a function, a
method, or a class for its constructor. Every process imports this module, container shims included, so it imports next
to nothing.
"""

from __future__ import annotations

import os
import sys
from importlib import import_module
from importlib.machinery import ModuleSpec, PathFinder

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence
    from types import ModuleType
    from typing import Any

_PREFIX = "minik8s."
_TABLES = os.path.join(os.path.dirname(__file__), "renames")


class RenameFinder:
    """An import finder that resolves old module names, and adds old attribute names to the modules that load."""

    def __init__(self, tables: str = _TABLES) -> None:
        self._tables = tables
        self._packages: set[str] = set()
        self._modules: dict[str, str] = {}
        #: Module -> its rows, unparsed: most are never used.
        self._rows: dict[str, str] = {}

    def find_spec(
        self, fullname: str, path: Sequence[str] | None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        if not fullname.startswith(_PREFIX):
            return None
        name = fullname.removeprefix(_PREFIX)
        self._read(name.partition(".")[0])
        if name in self._modules:
            alias: Any = _AliasLoader(_PREFIX + self._modules[name])
            return ModuleSpec(fullname, alias, origin=fullname)
        if name not in self._rows:
            return None
        spec = PathFinder.find_spec(fullname, path, target)
        if spec:
            patching: Any = _PatchingLoader(spec.loader, self._rows[name])
            spec.loader = patching
        return spec

    def _read(self, package: str) -> None:
        if package in self._packages:
            return
        self._packages.add(package)
        for table in os.listdir(self._tables):
            if table.partition(".")[0] == package:
                with open(os.path.join(self._tables, table), encoding="utf-8") as file:
                    for row in file:
                        kind, old, new = row.split()
                        module, _, attribute = old.partition(":")
                        if kind == "module":
                            self._modules[module] = new
                        else:
                            self._rows[module] = f"{self._rows.get(module, '')}{kind} {attribute} {new}\n"


class _AliasLoader:
    """Loads another module in place of the one that was asked for."""

    def __init__(self, target: str) -> None:
        self._target = target

    def create_module(self, spec: ModuleSpec) -> None:
        return None

    def exec_module(self, module: ModuleType) -> None:
        sys.modules[module.__name__] = import_module(self._target)

    def get_code(self, fullname: str) -> Any:
        """For ``python -m``."""
        run = f"import runpy; runpy.run_module({self._target!r}, run_name='__main__', alter_sys=True)"
        return compile(run, fullname, "exec")


class _PatchingLoader:
    """Runs a module's own loader, then adds the old names."""

    def __init__(self, loader: Any, rows: str) -> None:
        self._loader = loader
        self._rows = rows

    def __getattr__(self, name: str) -> Any:
        return getattr(self._loader, name)

    def exec_module(self, module: ModuleType) -> None:
        self._loader.exec_module(module)
        names = {}
        for kind, old, new in map(str.split, self._rows.splitlines()):
            if kind == "name":
                names[old] = new
                continue
            *path, last = old.split(".")
            owner = module if len(path) == 1 else getattr(module, path[0])
            if kind == "member":
                setattr(getattr(owner, path[-1]), last, _MovedMethod(new) if ":" in new else _Member(new))
            else:
                _alias_argument(owner, path[-1], last, new)
        if names:
            _alias_names(module, names)


class _Member:
    """A descriptor that forwards an old attribute or method name to the new one."""

    __slots__ = ("_name",)

    def __init__(self, name: str) -> None:
        self._name = name

    def __get__(self, instance: object, owner: type) -> Any:
        return getattr(owner if instance is None else instance, self._name)

    def __set__(self, instance: object, value: object) -> None:
        setattr(instance, self._name, value)


class _MovedMethod:
    """A descriptor for a method that another module's class defines. That module is imported at the first use."""

    __slots__ = ("_place",)

    def __init__(self, place: str) -> None:
        self._place = place

    def __get__(self, instance: object, owner: type) -> Any:
        module, _, path = self._place.partition(":")
        holder, name = path.split(".")
        return getattr(getattr(import_module(_PREFIX + module), holder), name).__get__(instance, owner)


def _alias_names(module: ModuleType, names: dict[str, str]) -> None:
    fallback = vars(module).get("__getattr__")

    def __getattr__(name: str) -> Any:
        if name in names:
            target, _, new = names[name].partition(":")
            return getattr(import_module(_PREFIX + target), new)
        if fallback:
            return fallback(name)
        raise AttributeError(f"module {module.__name__!r} has no attribute {name!r}")

    vars(module)["__getattr__"] = __getattr__


def _alias_argument(owner: Any, name: str, old: str, new: str) -> None:
    from minik8s.compat.arguments import accept_old_keyword

    accept_old_keyword(owner, name, old, new)

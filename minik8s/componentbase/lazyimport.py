"""Postpones a few modules that our dependencies import at their top, for features that no component uses.

``import fastapi`` builds forty pydantic models of OpenAPI, and ``import uvicorn`` a command line with a reloader.
After :func:`install`, a module in ``_UNUSED`` is found as usual, but its code runs only when something in it is
used. This is ``importlib.util.LazyLoader`` extended to ``from module import name``, which gets a proxy for a listed
name.

No version bound is needed. If another version of a library imports a name that is not listed, or uses one that is,
the module is loaded then, which costs only time and memory.
"""

import sys
import threading
from collections.abc import Mapping, Sequence
from importlib.machinery import ModuleSpec, PathFinder
from types import ModuleType
from typing import Any, Union, cast

#: Module -> the names that its library imports from it. A proxy cannot be compared or caught, so list no exception, and
#: no constant that is used elsewhere. List no package whose modules need it. Measure the idle memory before adding one.
_UNUSED = {
    "uvicorn.main": "Server main run",  # take Server from uvicorn.server
    "logging.config": "",  # uvicorn's; it brings pickle and socketserver
    "configparser": "RawConfigParser",  # uvicorn's too
    "hpack.huffman_table": "decode_huffman",  # for the rare strings that our own decoder leaves to it
    # Starlette's, for error pages, cookies and files.
    "html": "escape",
    "http.client": "",
    "http.cookies": "",
    "mimetypes": "guess_type",
    "google.protobuf.internal.python_message": "",  # the implementation for platforms without the C extension
    "fastapi.openapi.models": "APIKey APIKeyIn Example HTTPBase HTTPBearer OpenAPI OpenIdConnect SecurityBase",
    # It would create one of those models at import.
    "fastapi.security.oauth2": """
        OAuth2 OAuth2AuthorizationCodeBearer OAuth2PasswordBearer OAuth2PasswordRequestForm
        OAuth2PasswordRequestFormStrict SecurityScopes""",
    # Until the first scrape. It brings two HTTP servers and an HTTP client.
    "prometheus_client.exposition": """
        CONTENT_TYPE_LATEST CONTENT_TYPE_PLAIN_0_0_4 CONTENT_TYPE_PLAIN_1_0_0 MetricsHandler delete_from_gateway
        generate_latest instance_ip_grouping_key make_asgi_app make_wsgi_app push_to_gateway pushadd_to_gateway
        start_http_server start_wsgi_server write_to_textfile""",
}
_loading = threading.RLock()


def install() -> None:
    """Postpone the unused modules for the rest of this process. Call it from an entry point, before other imports."""
    if not any(isinstance(finder, _Finder) for finder in sys.meta_path):
        sys.meta_path.insert(0, _Finder(_UNUSED))


class _Finder:
    """An import finder that gives the listed modules a lazy loader."""

    def __init__(self, unused: Mapping[str, str]) -> None:
        self._unused = unused

    def find_spec(self, name: str, path: Sequence[str] | None, target: ModuleType | None = None) -> ModuleSpec | None:
        is_reload = target is not None
        if name not in self._unused or is_reload:
            return None
        spec = PathFinder.find_spec(name, path)
        if spec:
            spec.loader = cast(Any, _Loader(spec.loader, self._unused[name].split()))
        return spec


class _Loader:
    """Fills a module with proxies, and runs its real loader on first use."""

    def __init__(self, loader: Any, names: Sequence[str]) -> None:
        self._loader = loader
        self._names = names
        self.started = False

    def __getattr__(self, name: str) -> Any:
        return getattr(self._loader, name)

    def exec_module(self, module: ModuleType) -> None:
        self._module = module
        self.started = False
        vars(module).update({name: _Proxy(self, name) for name in self._names}, __getattr__=self.resolve)

    def resolve(self, name: str) -> Any:
        """Return an attribute of the module, after running its code if that has not happened yet."""
        module = self._module
        if name != "__path__":  # every ``from`` statement asks for it
            self.load()
        if name not in vars(module):
            raise AttributeError(f"module {module.__name__!r} has no attribute {name!r}")
        return vars(module)[name]

    def load(self) -> None:
        """Run the module's code, once."""
        with _loading:
            if self.started:
                return
            self.started = True
            for name in self._names:
                vars(self._module).pop(name, None)
            try:
                self._loader.exec_module(self._module)
            except BaseException:
                self.exec_module(self._module)  # the next use raises the error again
                raise


class _Proxy:
    """Stands for a class or function of a module that is not loaded yet. Using it in an annotation loads nothing."""

    __slots__ = ("_loader", "_name")

    def __init__(self, loader: _Loader, name: str) -> None:
        self._loader = loader
        self._name = name

    def __call__(self, /, *args: Any, **kwargs: Any) -> Any:
        return self._loader.resolve(self._name)(*args, **kwargs)

    def __getattr__(self, name: str) -> Any:
        if name.startswith("__") and not self._loader.started:  # typing inspects whatever an annotation names
            raise AttributeError(name)
        return getattr(self._loader.resolve(self._name), name)

    def __mro_entries__(self, bases: tuple[Any, ...]) -> tuple[Any, ...]:
        return (self._loader.resolve(self._name),)

    def __or__(self, other: Any) -> Any:
        return Union[self, other]  # noqa: UP007 - this is the operator's implementation

    def __ror__(self, other: Any) -> Any:
        return Union[other, self]  # noqa: UP007

    # A class that does not exist yet has neither instances nor subclasses.

    def __instancecheck__(self, instance: object) -> bool:
        return self._loader.started and isinstance(instance, self._loader.resolve(self._name))

    def __subclasscheck__(self, cls: type) -> bool:
        return self._loader.started and issubclass(cls, self._loader.resolve(self._name))

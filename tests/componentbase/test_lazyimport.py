"""A postponed module does not run until it is used, and then behaves as if it had been imported normally."""

import importlib
import subprocess
import sys
import typing

import pytest

from minik8s.componentbase import lazyimport

LIBRARY = {
    "__init__.py": "ran = []\nfrom lazylib.heavy import Thing, make\n",
    "heavy.py": (
        "import lazylib\nlazylib.ran.append('heavy')\nLIMIT = 3\n"
        "class Thing:\n    colour = 'red'\ndef make(self=None):\n    return Thing()\n"
    ),
    "broken.py": "raise RuntimeError('broken')\n",
}


@pytest.fixture
def library(tmp_path, monkeypatch):
    (tmp_path / "lazylib").mkdir()
    for name, text in LIBRARY.items():
        (tmp_path / "lazylib" / name).write_text(text)
    unused = {"lazylib.heavy": "Thing make", "lazylib.broken": "run", "lazylib.absent": ""}
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setattr(sys, "meta_path", [lazyimport._Finder(unused), *sys.meta_path])
    yield importlib.import_module("lazylib")
    for name in [name for name in sys.modules if name.startswith("lazylib")]:
        del sys.modules[name]


def test_imports_annotations_and_type_checks_do_not_run_the_module(library):
    assert typing.get_args(library.Thing | None) == (library.Thing, type(None))
    assert typing.get_args(dict[str, library.Thing] | None)
    assert not isinstance(1, library.Thing)
    assert not issubclass(int, (str, library.Thing))
    assert library.ran == []


def test_a_proxy_forwards_calls_attributes_subclassing_and_type_checks(library):
    class Special(library.Thing):
        pass

    assert isinstance(library.make(self=1), library.Thing)
    assert issubclass(Special, library.Thing)
    assert Special.__bases__ == (library.heavy.Thing,)
    assert library.Thing.colour == "red"
    assert library.ran == ["heavy"]


def test_a_name_that_is_not_listed_runs_the_module(library):
    from lazylib.heavy import LIMIT, Thing

    assert (LIMIT, type(Thing)) == (3, type)
    with pytest.raises(ImportError):
        from lazylib.heavy import nothing  # noqa: F401


def test_missing_and_failing_modules_raise_their_own_errors(library):
    with pytest.raises(ModuleNotFoundError):
        importlib.import_module("lazylib.absent")
    broken = importlib.import_module("lazylib.broken")
    for _ in range(2):
        with pytest.raises(RuntimeError, match="broken"):
            broken.run()


def test_postponed_features_of_the_real_libraries_still_work():
    program = """
from minik8s.componentbase import lazyimport
lazyimport.install()
import sys, fastapi, jwt, prometheus_client, uvicorn
assert fastapi.dependencies.utils.SecurityScopes(["read"]).scope_str == "read"
app = fastapi.FastAPI()
@app.get("/{name}")
def page(name: str, token: str = fastapi.Depends(fastapi.security.OAuth2PasswordBearer("token"))): ...
assert app.openapi()["components"]["securitySchemes"]
assert b"python_info" in prometheus_client.generate_latest()
assert uvicorn.Server(uvicorn.Config(app)).config.app is app
page = fastapi.responses.FileResponse("page.html")
page.set_cookie("name", "value")
assert (page.media_type, page.headers["set-cookie"][:10]) == ("text/html", "name=value")
assert fastapi.HTTPException(404).detail == "Not Found"
import hpack, html.parser
assert hpack.Decoder().decode(hpack.Encoder().encode([("name", "value")])) == [("name", "value")]
assert html.unescape(html.escape("<")) == "<"
for name in lazyimport._UNUSED.keys() & sys.modules.keys():
    sys.modules[name].__loader__.load()
"""
    done = subprocess.run([sys.executable, "-P", "-c", program], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr

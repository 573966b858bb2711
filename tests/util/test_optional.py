"""Platforms on which a compiled dependency has no wheel."""

import subprocess
import sys
import tomllib

import pytest

from minik8s.addons.ingress.gatewayapi import matching
from minik8s.apimachinery import patterns
from minik8s.apimachinery.cel import CompileError, Program
from minik8s.util import optional
from minik8s.util.optional import Platform
from tests.conftest import REPOSITORY

REQUIREMENTS = tomllib.loads((REPOSITORY / "pyproject.toml").read_text())["project"]["dependencies"]
MUSL = (0, 0)


@pytest.mark.parametrize(
    ("platform", "left_out"),
    [
        (Platform((2, 36), "x86_64"), set()),
        (Platform((2, 28), "aarch64"), set()),
        (Platform(MUSL, "x86_64", compiler=True), {"cel-expr-python", "google-re2"}),
        (Platform(MUSL, "aarch64"), {"cel-expr-python", "google-re2", "lmdb"}),
        (Platform((2, 41), "riscv64", compiler=True), {"cel-expr-python", "google-re2"}),
    ],
)
def test_only_uninstallable_requirements_are_left_out(platform, left_out, capsys):
    kept = optional.installable(REQUIREMENTS, platform)
    assert {each.partition(">")[0] for each in REQUIREMENTS if each not in kept} == left_out
    assert {line.split()[3].rstrip(",") for line in capsys.readouterr().err.splitlines()} == left_out


def test_a_source_install_on_musl_does_not_require_cel():
    """Runs setup.py as if the C library were not glibc."""
    script = "import os, runpy; os.confstr = lambda name: None; runpy.run_path('setup.py', run_name='__main__')"
    script += "; import distutils.core as core; print(*core._setup_distribution.metadata.install_requires)"
    command = [sys.executable, "-c", script, "--name"]
    said = subprocess.run(command, cwd=REPOSITORY, capture_output=True, text=True, check=True).stdout
    assert "fastapi" in said
    assert "cel-expr-python" not in said
    assert "google-re2" not in said


@pytest.mark.parametrize(
    ("module", "use", "error"),
    [
        ("cel_expr_python", lambda: Program("1 + 1", {}), CompileError),
        ("re2", lambda: patterns.matcher("never compiled before"), patterns.PatternError),
        ("re2", lambda: matching._pattern("a+"), matching.Unsupported),
    ],
)
def test_a_feature_names_the_missing_package(module, use, error, monkeypatch):
    assert optional.missing(module) == ""
    monkeypatch.setitem(sys.modules, module, None)
    with pytest.raises(error, match=f"pip install .*{optional.PACKAGES[module].distribution}"):
        use()

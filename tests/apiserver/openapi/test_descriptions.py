"""Upstream's field descriptions are installed from another package, and the repository holds none."""

import gzip
import json
import logging
from pathlib import Path

import pytest

from minik8s.apimachinery import release
from minik8s.apiserver.openapi import descriptions
from minik8s.apiserver.openapi.rendered import DocumentCache

POD = "io.k8s.api.core.v1.Pod"


@pytest.fixture
def environment(tmp_path, monkeypatch):
    """An environment without installed descriptions."""
    monkeypatch.setattr(descriptions, "_ENVIRONMENT", tmp_path / "share")
    monkeypatch.setattr(descriptions, "__file__", str(tmp_path / "descriptions.py"))
    return tmp_path / "share"


def test_descriptions_version_equals_the_served_api_version():
    assert descriptions.VERSION == release.VERSION


def test_committed_schemas_contain_no_descriptions():
    folder = Path(descriptions.__file__).parent
    assert b'"description":"' not in gzip.decompress((folder / "definitions.json.gz").read_bytes())
    assert "description" not in (folder / "values.json").read_text()


def test_installed_descriptions_load_without_the_source_package(environment, monkeypatch):
    from_package = descriptions.load()
    assert descriptions.main() == 0
    monkeypatch.setattr(descriptions, "_installed", lambda: None)
    assert descriptions.load() == from_package
    assert from_package[POD][""]
    assert from_package[POD]["spec"]
    notice = (environment / "descriptions.NOTICE").read_text()
    assert "The Kubernetes Authors" in notice
    assert "Licensed under the Apache License" in notice


async def test_missing_descriptions_are_logged_once_with_the_remedy(environment, monkeypatch, caplog):
    monkeypatch.setattr(descriptions, "_installed", lambda: None)
    assert descriptions.load() == {}
    documents = DocumentCache()
    with caplog.at_level(logging.WARNING):
        assert json.loads(gzip.decompress(await documents.get("version")))["paths"]
        await documents.get("api")
    child = documents._child
    documents._stop_child()
    await child.wait()
    assert caplog.text.count("-m minik8s.apiserver.openapi.descriptions") == 1

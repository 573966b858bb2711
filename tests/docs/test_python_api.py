"""docs/reference/python-api.md lists names that exist, and all that the user-facing packages export."""

import importlib
import pkgutil
import re

import pytest

from minik8s.checkout import ROOT
from tests.kubeclient.apiserver import answer, serving

PAGE = (ROOT / "docs/reference/python-api.md").read_text()
#: Dotted name -> the members that its row lists.
LISTED = {
    name: re.findall(r"`(\w+)`", members)
    for name, members in re.findall(r"(?m)^\| `(minik8s[\w.]+)` \|.*\|(.*)\|$", PAGE)
}


@pytest.mark.parametrize("name", LISTED)
def test_listed_name_exists_with_its_members(name):
    owner = pkgutil.resolve_name(name)
    dataclass_fields = getattr(owner, "__dataclass_fields__", {})
    assert set(LISTED[name]) - {*dir(owner), *dataclass_fields} == set()


@pytest.mark.parametrize("package", ["testing", "simulation", "kubeclient", "diagnosis"])
def test_every_exported_name_is_listed(package):
    exported = importlib.import_module(f"minik8s.{package}").__all__
    assert [name for name in exported if f"minik8s.{package}.{name}" not in LISTED] == []


async def test_client_example_lists_pods(monkeypatch):
    async def list_pods(request):
        assert request.url.path == "/api/v1/namespaces/shop/pods"
        return answer({"apiVersion": "v1", "kind": "PodList", "metadata": {}, "items": [{"metadata": {"name": "web"}}]})

    example = {}
    exec(re.search(r"(?s)```python\n(.*?)```", PAGE)[1], example)
    async with serving(list_pods) as client:
        monkeypatch.setattr(example["Config"], "load", lambda: client.config)
        assert await example["pod_names"]("shop") == ["web"]

"""Tests of huge page capacity, container limits and volume page sizes."""

from pathlib import Path

import pytest

from minik8s.apimachinery.meta import Object
from minik8s.kubelet.cm import hugepages

NODE = {"cpu": "2", "hugepages-1Gi": "0", "hugepages-2Mi": "40Mi", "hugepages-64Ki": "64Ki"}


def asking(*sizes: str) -> Object:
    containers = [{"name": size, "resources": {"requests": {f"hugepages-{size}": "2Gi"}}} for size in sizes]
    return {"spec": {"containers": [{"name": "other"}, *containers]}}


def test_node_reports_preallocated_huge_pages(tmp_path: Path) -> None:
    for size, pages in ((2048, 20), (1048576, 0)):
        folder = tmp_path / f"hugepages-{size}kB"
        folder.mkdir()
        (folder / "nr_hugepages").write_text(f"{pages}\n")
    assert hugepages.reserved(tmp_path) == {"hugepages-1Gi": 0, "hugepages-2Mi": 40 << 20}
    assert hugepages.reserved(tmp_path / "none") == {}


def test_container_limit_is_zero_for_unrequested_page_sizes() -> None:
    assert hugepages.limits({"hugepages-2Mi": "4Mi"}, NODE) == {"2MB": 4 << 20, "64KB": 0}
    assert hugepages.limits({"cpu": "1"}, {"cpu": "2", "hugepages-2Mi": "0"}) == {}


def test_volume_page_size_follows_the_pods_requests() -> None:
    assert hugepages.page_size("HugePages", asking("2Mi", "2Mi")) == 2 << 20
    assert hugepages.page_size("HugePages-1Gi", asking("2Mi", "1Gi")) == 1 << 30
    for medium, sizes, why in (
        ("HugePages", ("2Mi", "1Gi"), "can't be used if container requests multiple huge page sizes"),
        ("HugePages", (), "there is no resource request for huge pages"),
        ("HugePages-1Gi", ("2Mi",), "there is no resource request for huge pages"),
        ("HugePages-2Mi,uid=0", ("2Mi",), "quantities must match"),
    ):
        with pytest.raises(ValueError, match=why):
            hugepages.page_size(medium, asking(*sizes))

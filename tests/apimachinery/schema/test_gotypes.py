"""Extracting from Go's API types what the published schemas omit."""

from pathlib import Path

import pytest
import yaml

from minik8s.apimachinery.schema import generate, gotypes
from minik8s.componentbase import upstream

TYPES = """
package v1

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

type Shop struct {
	metav1.TypeMeta `json:",inline"`
	// Size is how large it is.
	Size *int32 `json:"size,omitempty" protobuf:"varint,1,opt,name=size"`
	Kind ShopKind `json:"kind"`
	Opened metav1.Time `json:"opened,omitempty"`
	Limits map[Resource]string `json:"limits,omitempty"`
	Door `json:",inline"`
}

type Door struct {
	Width int32 `json:"width,omitempty"`
	// Bell rings.
	// +featureGate=Bells,Doors
	// +optional
	Bell *string `json:"bell,omitempty"`
}
"""
PREFIX = "io.k8s.api.trade.v1"


def test_fields_have_the_types_that_go_prints(tmp_path: Path) -> None:
    folder = tmp_path / "api" / "trade" / "v1"
    folder.mkdir(parents=True)
    (folder / "types.go").write_text(TYPES)
    types = gotypes.read(tmp_path / "api")
    time = {"$ref": "#/$defs/io.k8s.apimachinery.pkg.apis.meta.v1.Time"}
    properties = {
        "size": {"type": "integer", "format": "int32"},
        "kind": {"type": "string"},
        "opened": time,
        "limits": {"type": "object", "additionalProperties": {"type": "string"}},
        "width": {"type": "integer", "format": "int32"},
        "bell": {"type": "string"},
    }
    schemas = {f"{PREFIX}.Shop": {"properties": properties, "required": ["kind", "width"]}}
    line = "kind=v1.ShopKind limits=map[v1.Resource]string opened=v1.Time size=*int32 width?"
    assert list(gotypes.facts(schemas, types)) == [f"{PREFIX}.Shop: bell=*string {line}"]
    assert list(gotypes.facts(schemas, types, frozenset(("Bells",)))) == [f"{PREFIX}.Shop: bell- {line}"]
    assert list(gotypes.unknown(schemas, types)) == []
    properties["cellar"] = {"type": "string"}
    assert list(gotypes.unknown(schemas, types)) == ["Shop.cellar"]


def test_feature_gate_default_is_the_latest_one_up_to_our_version(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(generate, "VERSION", "v1.37.0")
    gates = {"Old": {"1.9": False, "1.30": True}, "New": {"1.36": False, "1.38": True}, "Later": {"1.38": False}}
    text = yaml.safe_dump(
        [
            {"name": name, "versionedSpecs": [{"version": v, "default": on} for v, on in versions.items()]}
            for name, versions in gates.items()
        ]
    )
    (tmp_path / "gates.yaml").write_text(text)
    assert gotypes.gates_off(tmp_path / "gates.yaml") == {"New"}

    monkeypatch.setattr(gotypes, "DEFAULT_GATES", tmp_path / "default_gates.txt")
    gotypes.DEFAULT_GATES.write_text("Gone\nOld\n")
    monkeypatch.setattr(generate, "VERSION", "v1.38.0")
    assert gotypes.write_default_gates(tmp_path / "gates.yaml") == ["New"]
    assert gotypes.DEFAULT_GATES.read_text().splitlines()[1:] == ["New", "Old"]


def test_every_default_gate_is_implemented_or_listed_as_a_limit():
    header, *defaults = gotypes.DEFAULT_GATES.read_text().splitlines()
    assert generate.VERSION.rpartition(".")[0] in header
    entries = list(upstream.settings("gates"))
    assert len({entry.flag for entry in entries}) == len(entries)
    assert set(defaults) <= {entry.flag for entry in entries if entry.status != "off"}
    assert all(entry.reason for entry in entries if entry.status != "on")

"""Upgrades to another Kubernetes API version: regenerates the files derived from upstream's, and prints a to-do list.

    python -m minik8s.apiserver.openapi.renew v1.38.0 gates.yaml FOLDER...

``gates.yaml`` is upstream's list of feature gates. The folders are checkouts of ``api``, ``apimachinery``,
``apiextensions-apiserver`` and ``kube-aggregator`` from ``github.com/kubernetes``, on the release branch. The installed
``kubernetes-validate`` must include the version.
"""

import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from minik8s.apimachinery import release
from minik8s.apimachinery.resources import RESOURCES
from minik8s.apimachinery.schema import generate, gotypes
from minik8s.apiserver.openapi import descriptions, values
from minik8s.apiserver.openapi import generate as published
from minik8s.apiserver.protobuf import generate as protobuf

type Definitions = dict[str, Any]
_RELEASE = Path(release.__file__)


def changes(before: Definitions, after: Definitions) -> Iterator[str]:
    """Yield a line for each definition of the served kinds that is new or whose fields changed."""
    for name, definition in after.items():
        short_name = name.rpartition(".")[2]
        old = before.get(name)
        if old is None:
            yield f"{short_name}: new"
            continue
        fields = definition["f"]
        old_fields = old["f"]
        differences = [f"+{field}" for field in fields if field not in old_fields]
        differences += [f"-{field}" for field in old_fields if field not in fields]
        differences += [f"~{field}" for field in fields if field in old_fields and fields[field] != old_fields[field]]
        if differences:
            yield f"{short_name}: {' '.join(differences)}"


def missing(schemas: dict[str, Any]) -> Iterator[str]:
    """Yield the kinds in ``schemas`` that have a stable API version (v1 or v2) but that this server does not serve, as
    ``group/version Kind``.
    """
    served = {(row.group, row.kind) for row in RESOURCES} | {(group, kind) for group, _, kind in generate.MORE_KINDS}
    for schema in schemas.values():
        for kind in schema.get("x-kubernetes-group-version-kind", ()):
            is_object = "metadata" in schema.get("properties", {}) and not kind["kind"].endswith("List")
            if is_object and kind["version"] in ("v1", "v2") and (kind["group"], kind["kind"]) not in served:
                yield f"{kind['group']}/{kind['version']} {kind['kind']}"


def main(version: str, gates: str, folders: list[str]) -> int:
    before = generate.generate()["definitions"]
    for file in (_RELEASE, Path(descriptions.__file__)):
        file.write_text(file.read_text().replace(release.VERSION, version))
    generate.VERSION = version
    gotypes.main(gates, folders)
    generate.main()
    values.main(folders)
    published.main()
    protobuf.main(folders)
    after = generate.generate()["definitions"]
    print(
        "What changed in the served kinds (+ new, - gone, ~ another type). "
        "Each new field needs validation and an implementation:"
    )
    print("\n".join(f"  {line}" for line in changes(before, after)) or "  nothing")
    print("Stable kinds that are not served:")
    print("\n".join(f"  {line}" for line in sorted(set(missing(generate.load())))) or "  none")
    print("Feature gates that are newly on by default. Each needs an entry in componentbase/upstream/gates.txt:")
    print("\n".join(f"  {name}" for name in gotypes.write_default_gates(Path(gates))) or "  none")
    return 0


if __name__ == "__main__":
    if len(sys.argv) < 4:
        sys.exit(__doc__)
    sys.exit(main(sys.argv[1], sys.argv[2], sys.argv[3:]))

"""The scripts that the comparison of operators makes of a folder."""

import json

from minik8s.apiserver.extensions.schema import Structural
from tests.apiserver.extensions.made import SCHEMA, definition, instance
from tests.comparisons.operators import COMPARISON


def test_oldest_version_is_installed_and_upgraded_to_the_newest(tmp_path):
    crd = definition()
    for release in ("0.9.0", "0.10.0", "0.2.0"):
        annotations = {"alm-examples": json.dumps([instance(crd, release)])}
        csv = {"apiVersion": "a/v1", "kind": "ClusterServiceVersion", "metadata": {"annotations": annotations}}
        (tmp_path / "cron" / release).mkdir(parents=True)
        (tmp_path / "cron" / release / "all.yaml").write_text(f"{json.dumps(crd)}\n---\n{json.dumps(csv)}")

    ((name, script),) = COMPARISON.load(tmp_path)

    writes = [(step["verb"], step["object"]["metadata"]["name"]) for step in script if "object" in step]
    assert name == "cron"
    assert [write for write in writes if "generated" not in write[1]] == [("create", "0.2.0"), ("apply", "0.10.0")]
    assert Structural(SCHEMA).validate(script[2]["object"]) == [], "the first generated object has no mistakes"

import base64
import json

from minik8s.cluster.providers.compose import hostcopies


def test_a_merged_kubeconfig_keeps_all_but_the_renewed_credentials(tmp_path):
    old, new, other = (base64.b64encode(key).decode() for key in (b"old key", b"new key", b"other key"))
    (tmp_path / "credential-copies.json").write_text(json.dumps({"credentials": [old]}))
    issued = tmp_path / "issued"
    issued.write_text(json.dumps({"client-key-data": new}))
    text = "# my comment\nusers:\n- user:\n    client-key-data: {}\n- user:\n    client-key-data: {}\n"
    merged = tmp_path / "config"
    merged.write_text(text.format(other, old))
    merged.chmod(0o640)
    hostcopies._replace_credentials(tmp_path, issued, merged)
    assert merged.read_text() == text.format(other, new)
    assert merged.stat().st_mode & 0o777 == 0o640

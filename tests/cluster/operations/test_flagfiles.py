"""The files that a cluster's flags name, which a backup holds."""

import json
import shutil
from pathlib import Path

from minik8s.cluster.operations.rewrites import userfiles
from minik8s.cluster.progress import Progress
from minik8s.cluster.state.home import Home
from tests.cluster.specs import stored_spec


def test_a_backups_copies_name_each_other_wherever_it_is_restored(tmp_path):
    (tmp_path / "hook.yaml").write_text("users: [{user: {client-key: hook.key}}]")
    (tmp_path / "hook.key").write_text("the key")
    spec = stored_spec("shop", settings={"flags": {"apiserver": [f"--audit-webhook-config-file={tmp_path}/hook.yaml"]}})
    saved = Home("shop", tmp_path / "saved")
    for place in ("a b", "saved again"):
        restored = Home("shop", tmp_path / place)
        restored.create()
        userfiles.embed(spec, saved, str(saved.path), restored.path / "flag-files", Progress())
        (tmp_path / "hook.key").unlink(missing_ok=True)
        shutil.rmtree(saved.path, ignore_errors=True)
        userfiles.relocate(spec, restored, str(saved.path), Progress(), is_copy=False)
        hook = json.loads(userfiles.path_of(spec, restored, "--audit-webhook-config-file").read_text())
        assert Path(hook["users"][0]["user"]["client-key"]).read_text() == "the key"
        saved = restored

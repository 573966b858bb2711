"""Which phases a joined machine gets when it resumes, or joins again."""

from unittest.mock import Mock

import pytest

from minik8s.cluster import ClusterError
from minik8s.cluster.certs import keyfiles
from minik8s.cluster.certs.certificates import Pki
from minik8s.cluster.machines import discovery
from minik8s.cluster.operations.lifecycle import joining, up
from minik8s.cluster.operations.workflow.journal import Journal
from minik8s.cluster.progress import Progress
from minik8s.cluster.state import inventory
from minik8s.cluster.state.home import Home
from tests.cluster.specs import stored_spec


def test_a_dry_run_of_up_lists_the_steps_of_the_launch(tmp_path):
    home = Home("demo", tmp_path)
    home.create()
    stored_spec("demo", bridged=False, settings={"joined": {"node": "second"}}).save(home)
    inventory.record_location(home)
    progress = Mock()
    up.up(up.UpOptions("demo", parent=tmp_path, dry_run=True), progress)
    phases = [call.args[0].partition(":")[0] for call in progress.note.mock_calls]
    steps = ["addresses", "network", "certificates", "processes", "wait"]
    assert [phase for phase in phases if phase in steps] == steps


@pytest.mark.parametrize("left_by", ["journal", "earlier release"])
def test_one_that_got_the_new_ca_but_not_its_keys_renews_again(tmp_path, left_by):
    home = Home("demo", tmp_path)
    home.create()
    stored_spec("demo", settings={"joined": {"node": "second", "members": ""}}).save(home)
    Pki(home.pki).authority("ca", "demo")
    trusted = discovery.pin(keyfiles.read_certificate(home.pki / "ca.crt"))

    def attempt(pin):
        journal = Journal(home, "join", "")
        options = joining.JoinOptions("demo", "127.0.0.1", "token", [pin], "second", certificate_key="key")
        phases = joining._phases_of_return(journal, options, Progress(quiet=True))
        journal.begin(phases[0].name)
        return [phase.name for phase in phases]

    with pytest.raises(ClusterError, match="mk8s up resumes it"):
        attempt(trusted)
    if left_by == "journal":
        attempt("sha256:new")
    else:
        (home.pki / "joining-again").touch()
    assert "renew" in attempt(trusted)

"""A command's own flag is not taken for the global flag of the same name."""

from minik8s.cli.root import run
from minik8s.cluster.operations.images import catalog
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec


def test_image_build_passes_its_user_to_the_image(tmp_path, monkeypatch, capsys):
    monkeypatch.setenv("MK8S_HOME", str(tmp_path))
    Home("default").create()
    Spec("default").save(Home("default"))
    calls = []
    monkeypatch.setattr(catalog, "submit", lambda home, request, **_: calls.append(request) or 0)
    assert run("image build", [str(tmp_path), "--tag=web", "--user=1234"]) == 0
    assert calls[0].user == "1234"
    assert run("image rm", ["web", "--user=1234"]) == 1
    assert "--user does not apply" in capsys.readouterr().err

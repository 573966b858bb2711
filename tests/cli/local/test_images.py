"""What ``mk8s image build`` hands to a builder, and what it refuses."""

import pytest

from minik8s.cli.root import run
from minik8s.cluster.operations.images import catalog
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec

FAILING_BUILDER = """#!/bin/sh
[ "$1" = version ] && exit 0
[ "$1" = build ] && printf '%s\\n' "$@"
exit 3
"""


@pytest.fixture(autouse=True)
def project(tmp_path, monkeypatch):
    monkeypatch.setenv("MK8S_HOME", str(tmp_path / "home"))
    monkeypatch.setenv("PATH", str(tmp_path))
    Home("default").create()
    Spec("default").save(Home("default"))
    (tmp_path / "my app").mkdir()
    (tmp_path / "my app/Dockerfile").touch()
    monkeypatch.chdir(tmp_path)


@pytest.mark.parametrize(
    ("name_of_file", "choice"), [("Dockerfile", []), ("Containerfile", []), ("other", ["-f", "my app/other"])]
)
def test_the_first_builder_that_works_gets_the_file_and_the_flags(tmp_path, capfd, name_of_file, choice):
    (tmp_path / "my app/Dockerfile").rename(tmp_path / "my app" / name_of_file)
    for name, script in (("docker", "#!/bin/sh\necho no daemon >&2; exit 1"), ("buildah", FAILING_BUILDER)):
        (tmp_path / name).write_text(script)
        (tmp_path / name).chmod(0o755)
    flags = [*choice, "-t", "a:1", "--build-arg", "A=b c,d", "--target", "test", "--", "--no-cache"]
    assert run("image build", ["my app", *flags]) == 1
    output, errors = capfd.readouterr()
    file = f"--file={tmp_path}/my app/{name_of_file}"
    passed = [file, "--build-arg=A=b c,d", "--target=test", "--no-cache"]
    words = [word for word in output.splitlines() if not word.startswith("--iidfile=")]
    assert words == ["build", "--layers", "--tag=a:1", *passed, "my app"]
    assert "building with buildah (docker says: no daemon)" in errors
    assert "buildah build failed with exit code 3" in errors


@pytest.mark.parametrize(
    ("flags", "complaint"),
    [
        ([], "use --from IMAGE, without -f"),
        (["-f", "Dockerfile"], "use -f 'my app/Dockerfile'"),
        (["-f", "my app/Dockerfile", "--cmd=x"], "--cmd does not go with -f"),
        (["--cmd=x"], "--from scratch"),
        (["--from=a", "--target=test"], "leave out --from"),
        (["--from=a", "--", "--no-cache"], "leave out --from"),
        (["other"], "one directory"),
        (["--restart"], "is not running"),
    ],
)
def test_a_build_that_cannot_work_says_what_to_do(capsys, flags, complaint):
    assert run("image build", ["my app", "-t", "a:1", *flags]) == 1
    assert complaint in capsys.readouterr().err


def test_in_composes_admin_the_error_has_the_two_commands_that_work(tmp_path, monkeypatch, capsys):
    monkeypatch.setenv("MK8S_CLONE", str(tmp_path))
    assert run("image build", ["my app", "-f", "my app/Dockerfile", "-t", "a:1", "--target=b", "--name=default"]) == 1
    assert capsys.readouterr().err.splitlines()[1:] == [
        "  docker build -t a:1 '--file=my app/Dockerfile' --target=b 'my app'",
        "  docker compose exec admin mk8s image load a:1 --restart",
    ]


def test_with_a_base_the_dockerfile_is_not_read(monkeypatch, capsys):
    requests = []
    monkeypatch.setattr(catalog, "submit", lambda home, request, result: requests.append(request) or 0)
    assert run("image build", ["-t", "a:1", "--name=default", "--from=scratch", "--", "my app"]) == 0
    assert ([request.base for request in requests], capsys.readouterr().err) == (["scratch"], "")

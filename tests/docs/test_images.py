"""docs/user/images.md works as written for a plain user with Buildah, with Docker, and with neither."""

import pytest

from minik8s.checkout import ROOT
from tests.docs.output import examples
from tests.docs.project import localized, project
from tests.waiting import eventually

pytestmark = [pytest.mark.root, pytest.mark.cluster, pytest.mark.long, pytest.mark.binary("busybox")]

PAGE = localized((ROOT / "docs/user/images.md").read_text())


def section(heading):
    return examples(PAGE.partition(f"\n## {heading}\n")[2].partition("\n## ")[0])


def follow(user, *blocks):
    for block in blocks:
        output = user.run(block.commands)
        assert not block.missing(output), output


def await_answer(user, greeting):
    """A Service follows its pods a moment later."""
    request = section("Run it")[1]
    answer = request.shown.replace("Hello", greeting)
    eventually(lambda: answer in user.run(f"{request.commands.strip()} || true"), f"the answer {answer}", 120)


def layers(user):
    return len(list((user.home / ".mk8s/default/nodes/.images/layers").iterdir()))


@pytest.mark.parametrize(
    "builder",
    [pytest.param("buildah", marks=pytest.mark.binary("buildah")), pytest.param("docker", marks=pytest.mark.docker)],
)
def test_a_dockerfile_is_built_run_and_edited(builder):
    list_images = f"{builder} images --quiet --all 2>/dev/null"  # Buildah's warnings begin with the time
    with project(builder) as user:
        follow(user, *section("Build your project into the cluster"), section("Run it")[0])
        await_answer(user, "Hello")
        first_layers = layers(user)
        first_images = user.run(list_images).split()
        follow(user, *section("Roll out an edit"))
        await_answer(user, "Welcome")
        eventually(lambda: layers(user) == first_layers, "the old layer is gone", 120)
        assert set(user.run(list_images).split()) > set(first_images), "the user's images stay"
        if builder == "buildah":
            assert "copying 0 of 4 layers" in user.run("mk8s image load shop:1")

        images = user.run("mk8s image ls")
        failure = user.run("mk8s image build . -f Dockerfile -t shop:1 --target nowhere", code=1)
        assert "nowhere" in failure
        assert user.run("mk8s image ls") == images
        if builder == "buildah":
            follow(user, *section("Test it"))


def test_without_a_builder_the_project_is_added_to_a_base():
    with project("") as user:
        refusal = user.run(section("Build your project into the cluster")[0].commands, code=1)
        assert "install buildah" in refusal
        assert "--from" in refusal
        base, code = section("Build without a builder")
        follow(user, base, code, section("Run it")[0])
        await_answer(user, "Hello")
        first_layers = layers(user)

        output = user.run(f"sed -i s/Hello/Welcome/ main.py; {code.commands.replace(' --restart', '')}")
        assert "deployment/shop in namespace default still runs the old shop:1: add --restart" in output
        assert "runs the new image" in user.run(code.commands)
        await_answer(user, "Welcome")
        eventually(lambda: layers(user) == first_layers, "the old layer is gone", 120)
        assert "none was restarted" in user.run(code.commands)

        failure = user.run(f"echo 'raise SystemExit(1)' >main.py; {code.commands}", code=1)
        assert "is in CrashLoopBackOff; see: mk8s why deployment/shop" in failure
        await_answer(user, "Welcome")

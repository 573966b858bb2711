"""A directory that does not record its place."""

import pytest

from minik8s.cluster import migrations
from minik8s.cluster.progress import Progress
from minik8s.cluster.state import inventory
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec


@pytest.mark.parametrize("has_volumes", [False, True])
def test_it_gets_the_folders_name_and_the_paths_of_its_volumes_are_checked(has_volumes, tmp_path):
    home = Home("renamed", tmp_path)
    home.create()
    spec = Spec("shop")
    spec.save(home)
    if has_volumes:
        (home.node("node-1") / "local-volumes/pvc-1").mkdir(parents=True)

    def pending():
        return [each for each in migrations.pending(migrations.Stage.FILES, home, spec) if each.name == "location"]

    [migration] = pending()
    migration.run(home, spec, Progress(quiet=True))
    assert (Spec.load(home).name, home.relocating.exists()) == ("renamed", has_volumes)
    inventory.record_location(home)
    assert pending() == []

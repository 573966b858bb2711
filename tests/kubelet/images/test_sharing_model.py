"""Whatever a user does with several clusters, none loses an image, and the last purge and prune leave nothing."""

import asyncio
import itertools
import subprocess
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest
from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, rule, run_state_machine_as_test

from minik8s.cluster.operations.lifecycle import down
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.inventory import Inventory
from minik8s.images import imagecache
from minik8s.images.archive import opened
from minik8s.kubelet.cri.native.imagestore import cachecommand
from minik8s.kubelet.cri.native.imagestore.layers import layer_name
from minik8s.util.host import trees
from tests.kubelet.images import sharing
from tests.kubelet.images.registry_server import build, digest_of, tar_of
from tests.kubelet.images.sharing import store_of

pytestmark = [pytest.mark.root, pytest.mark.long]

#: Tag -> its layers, each with one file of that name and content.
PULLED = {"a": ["base"], "b": ["base", "b"], "c": ["c"]}
INDEX = st.integers(0, 7)
#: The change to a file before which a command is killed.
KILL = st.none() | st.integers(0, 40)


def layer(file):
    return tar_of((file, file.encode()))


class User(RuleBasedStateMachine):
    """``clusters`` has the files of each image that each cluster must have. Checking them does not open the store."""

    def __init__(self, registry):
        super().__init__()
        self.prefix = f"localhost:{registry.port}/app:"
        self.stack = ExitStack()
        self.home = Path(self.stack.enter_context(TemporaryDirectory()))
        self.stack.enter_context(sharing.at_home(self.home))
        self.numbers = itertools.count()
        self.clusters = {}

    @initialize(has_own_disk=st.booleans(), keeps_downloads=st.booleans())
    def set_up(self, has_own_disk, keeps_downloads):
        self.has_own_disk = has_own_disk
        if has_own_disk:
            self.stack.enter_context(sharing.own_disk(self.home / ".local"))
        if keeps_downloads:
            (imagecache.location() / "archives").mkdir(parents=True)
        self.pull(0, "b", None)

    def new_path(self, root=".mk8s"):
        (self.home / root).mkdir(exist_ok=True)
        return self.home / root / f"c{next(self.numbers)}"

    def cluster(self, index):
        """Return an existing cluster, or sometimes a new one."""
        if not self.clusters or index == 7:
            path = self.new_path()
            (path / "nodes").mkdir(parents=True)
            self.clusters[path] = {}
            return path
        return list(self.clusters)[index % len(self.clusters)]

    def finishes(self, work, kill):
        return not sharing.run_killed(work, kill)

    @rule(index=INDEX, tag=st.sampled_from(sorted(PULLED)), kill=KILL)
    def pull(self, index, tag, kill):
        cluster = self.cluster(index)
        if self.finishes(lambda: asyncio.run(store_of(cluster).pull(self.prefix + tag)), kill):
            self.clusters[cluster][self.prefix + tag] = PULLED[tag]

    @rule(index=INDEX, kill=KILL)
    def build(self, index, kill):
        cluster = self.cluster(index)
        files = ["base", f"edit{next(self.numbers)}"]
        image = build(list(map(layer, files)))
        manifest = b'[{"Config": "c", "RepoTags": ["own:1"], "Layers": ["0", "1"]}]'
        parts = [(str(number), layer(file)) for number, file in enumerate(files)]
        archive = self.home / "image.tar"
        archive.write_bytes(tar_of(*parts, ("c", image.blobs[image.config_digest]), ("manifest.json", manifest)))

        async def load():
            store = store_of(cluster)
            with opened(str(archive), self.home, 0) as source:
                await store.load(source, source.images[0].digest, ["own:1"])
            await store.free_replaced()

        has_finished = self.finishes(lambda: asyncio.run(load()), kill)
        if has_finished or store_of(cluster).image(image.config_digest):
            self.clusters[cluster]["own:1"] = files

    @rule(index=INDEX, tag=st.sampled_from(sorted(PULLED)), kill=KILL)
    def remove_image(self, index, tag, kill):
        cluster = self.cluster(index)
        self.clusters[cluster].pop(self.prefix + tag, None)
        self.finishes(lambda: store_of(cluster).remove(self.prefix + tag), kill)

    @rule(kill=KILL)
    def prune(self, kill):
        self.finishes(partial(cachecommand._run, "prune"), kill)

    @rule(index=INDEX)
    def rename(self, index):
        cluster = self.cluster(index)
        self.clusters[cluster.rename(self.new_path())] = self.clusters.pop(cluster)

    @rule(index=INDEX)
    def move_away(self, index):
        """Only leases follow a cluster to a folder that minik8s does not know."""
        cluster = self.cluster(index)
        if not self.has_own_disk:
            store_of(cluster)
            self.clusters[cluster.rename(self.new_path(f"far{next(self.numbers)}"))] = self.clusters.pop(cluster)

    @rule(index=INDEX)
    def copy(self, index):
        cluster = self.cluster(index)
        copy = self.new_path()
        subprocess.run(["cp", "-a", cluster, copy], check=True)
        self.clusters[copy] = dict(self.clusters[cluster])

    @rule(index=INDEX)
    def set_aside(self, index):
        cluster = self.cluster(index)
        if ".replaced" not in cluster.parts:
            self.clusters[down.set_aside(Home.at(str(cluster)))] = self.clusters.pop(cluster)

    @rule(index=INDEX, kill=KILL)
    def purge(self, index, kill):
        cluster = self.cluster(index)
        del self.clusters[cluster]
        remove = Inventory(Home.at(str(cluster))).remove
        if not self.finishes(remove, kill):
            self.prune(None)
            remove()

    @rule(by_age=st.booleans())
    def clean_cache(self, by_age):
        if by_age and (self.home / ".cache").exists():
            subprocess.run(["find", self.home / ".cache", "-type", "f", "-mtime", "+30", "-delete"], check=True)
        else:
            trees.remove(self.home / ".cache")

    @invariant()
    def no_cluster_has_lost_a_layer(self):
        for cluster, images in self.clusters.items():
            for file in itertools.chain(*images.values()):
                assert (
                    cluster / "nodes/.images/layers" / layer_name(digest_of(layer(file))) / file
                ).read_text() == file

    def teardown(self):
        with self.stack:
            self.prune(None)
            while self.clusters:
                self.no_cluster_has_lost_a_layer()
                cluster, images = next(iter(self.clusters.items()))
                assert [name for name in images if not asyncio.run(store_of(cluster).prepare(name))] == []
                self.purge(0, None)
                self.prune(None)
            assert sharing.leftovers(self.home) == []


def test_no_cluster_loses_an_image_and_nothing_is_left():
    with sharing.serving({tag: build(list(map(layer, files))) for tag, files in PULLED.items()}) as registry:
        run_state_machine_as_test(lambda: User(registry), settings=settings(max_examples=20, stateful_step_count=25))

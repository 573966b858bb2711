"""The API server's generator, and the scripts with which it found differences."""

import json
from random import Random

from tests.apiserver.harness import ApiServer, Pki, Store
from tests.apiserver.upstream.answers import FLAGS
from tests.comparisons.api_recordings import RECORDED, play_all
from tests.comparisons.api_transcript import Transcript
from tests.comparisons.apiserver import COMPARISON, session


def test_a_seed_gives_the_same_script_and_it_survives_saving():
    for seed in range(50):
        assert COMPARISON.generate(Random(seed)) == json.loads(json.dumps(COMPARISON.generate(Random(seed))))


def test_transcripts_differ_if_only_one_side_wrote():
    def transcript(*versions):
        written = Transcript("run")
        for version in versions:
            written.add("get", {"metadata": {"name": "a", "resourceVersion": version}})
        return written.take()

    assert transcript("5", "6") == transcript("80", "91")
    assert transcript("5", "6") != transcript("80", "80")


async def test_scripts_that_once_differed_show_what_upstream_showed(tmp_path):
    server = ApiServer(tmp_path, Store(tmp_path / "store", "etcd_raft"), Pki(tmp_path / "pki"), *FLAGS)
    try:
        server.store.start()
        server.start()
        async with session(server.url, server.pki.ca) as client:
            assert await play_all(client) == RECORDED.read_text()
    finally:
        server.stop()
        server.store.stop()

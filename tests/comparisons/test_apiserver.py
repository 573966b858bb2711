"""The API server's generator, and the scripts with which it found differences."""

import json
from random import Random

from tests.apiserver.harness import ApiServer, Pki, Store
from tests.apiserver.upstream.answers import FLAGS
from tests.comparisons.api_differences import (
    has_more_times_upstream,
    is_empty_dry_run,
    is_newer_upstream,
    names_fewer_undeclared_fields,
)
from tests.comparisons.api_recordings import RECORDED, play_all
from tests.comparisons.api_transcript import Transcript
from tests.comparisons.api_variants import has_owned_discarded_metadata, has_taken_the_devices, may_store_again
from tests.comparisons.apiserver import COMPARISON, session
from tests.comparisons.comparison import Difference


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


def test_only_upstream_may_store_a_write_that_changes_nothing():
    def response(version, size=1):
        return f"merge 200\nmerge/metadata/resourceVersion={version}\nmerge/spec/size={size}\n"

    assert is_newer_upstream("merge", Difference(1, response(2), response(1)))
    assert not is_newer_upstream("merge", Difference(1, response(1), response(2)))
    assert not is_newer_upstream("merge", Difference(1, response(2, size=5), response(1)))


def test_a_custom_resource_may_be_stored_again_only_after_an_apply_with_empty_metadata():
    write = {"kind": "lamps", "verb": "merge", "name": "a"}
    emptying = write | {"verb": "apply", "edit": {"metadata/finalizers": []}}
    assert may_store_again([emptying, write])
    assert not may_store_again([emptying])
    assert not may_store_again([emptying | {"name": "b"}, write])
    assert not may_store_again([emptying | {"verb": "create"}, write])
    assert not may_store_again([emptying, write | {"kind": "pods"}])


def test_only_upstream_may_add_a_managers_time():
    plain = "apply 200\napply/spec/size=1\n"
    timed = plain + 'apply/metadata/managedFields/ann,Apply,v1,/time="<time>"\n'
    assert has_more_times_upstream(Difference(1, timed, plain))
    assert not has_more_times_upstream(Difference(1, plain, timed))
    assert not has_more_times_upstream(Difference(1, timed.replace("size=1", "size=2"), plain))


def test_only_an_empty_answer_to_an_accepted_dry_run_is_excused():
    step = {"verb": "delete", "options": {"dryRun": ["All"]}}
    empty = 'delete 200\ndelete/kind="Job"\n'
    status = 'delete 200\ndelete/kind="Status"\n'
    assert is_empty_dry_run(step, Difference(1, empty, status))
    assert not is_empty_dry_run({"verb": "delete"}, Difference(1, empty, status))
    assert not is_empty_dry_run(step, Difference(1, empty, status.replace("200", "409")))
    assert not is_empty_dry_run(step, Difference(1, empty + 'delete/metadata/name="a"\n', status))


def test_upstream_may_name_only_some_undeclared_fields():
    def refusal(*paths):
        errors = "".join(f" {path}: field not declared in schema" for path in paths)
        return f'apply/message="failed:{" errors:" * (len(paths) > 1)}{errors}"\n'

    assert names_fewer_undeclared_fields(Difference(1, refusal(".b"), refusal(".a.x", ".b")))
    assert not names_fewer_undeclared_fields(Difference(1, refusal(".a.x", ".b"), refusal(".b")))
    assert not names_fewer_undeclared_fields(Difference(1, refusal(".c"), refusal(".a.x", ".b")))
    assert not names_fewer_undeclared_fields(Difference(1, refusal(), refusal(".b")))


def test_only_upstream_may_give_omitted_devices_to_their_writer():
    step = {"kind": "resourceslices", "verb": "update", "base": "sample"}
    plain = "update 200\n"
    owned = plain + "update/metadata/managedFields/player,Update,v1,/fieldsV1/f:spec/f:devices={}\n"
    assert has_taken_the_devices(step, Difference(1, owned, plain))
    assert not has_taken_the_devices(step, Difference(1, plain, owned))
    assert not has_taken_the_devices(step | {"base": "current"}, Difference(1, owned, plain))
    assert not has_taken_the_devices(step, Difference(1, owned + "update/spec/driver=1\n", plain))


def test_only_upstream_may_give_metadata_an_owner_in_a_first_apply_to_the_status():
    step = {"kind": "lamps", "verb": "apply", "subresource": "status"}
    plain = "apply 200\n"
    owned = plain + "apply/metadata/managedFields/before-first-apply,Update,v1,status/fieldsV1/f:metadata/f:labels={}\n"
    assert has_owned_discarded_metadata(step, Difference(1, owned, plain))
    assert not has_owned_discarded_metadata(step, Difference(1, plain, owned))
    assert not has_owned_discarded_metadata(step, Difference(1, owned.replace("f:metadata", "f:status"), plain))
    assert not has_owned_discarded_metadata(step | {"kind": "pods"}, Difference(1, owned, plain))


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

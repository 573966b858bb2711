from minik8s.util.linux import mounts


def test_escapes_tags_and_an_empty_source_are_read():
    [mount] = mounts.parse("7 1 0:5 /r /a\\040-\\012b\x0b rw shared:3 master:1 - overlay  rw,upperdir=/u\\040v\n")
    assert mount == ("7", "1", "/r", "/a -\nb\x0b", {"shared", "master"}, "overlay", ["rw", "upperdir=/u v"])

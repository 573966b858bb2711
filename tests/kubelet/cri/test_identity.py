"""How a container's user is looked up in untidy files. The values are those of containerd 1.6 with runc 1.1."""

import pytest

from minik8s.kubelet.cri.shim import identity

pytestmark = pytest.mark.linux

PASSWD = """\
root:x:0:0::/root:/bin/sh
app:x:101:101::/home/app:/bin/sh
twin:x:101:999::/twin:/bin/sh
  indented:x:102:103::/indented:/bin/sh
short:x:104:105
padded:x:0108:0109::/padded:/bin/sh
huge:x:110:4294967294::/huge:/bin/sh
named:x:111:50::/named:/bin/sh
"""
GROUP = """\
extra:x:202:app,twin
#disabled:x:204:app
spaced:x:205:other, app
named:x:111:named
nfsnobody:x:4294967294:
"""


@pytest.fixture
def resolve(tmp_path):
    (tmp_path / "etc").mkdir()
    (tmp_path / "accounts").write_text(PASSWD)
    (tmp_path / "etc/passwd").symlink_to("/accounts")
    (tmp_path / "etc/group").write_text(GROUP)
    return lambda user: identity.resolve(user, None, [], strict=False, root=str(tmp_path))[:3]


@pytest.mark.parametrize(
    ("user", "ids"),
    [
        pytest.param("", (0, 0, [0]), id="a gid out of range in a row that is not used"),
        pytest.param("app", (101, 101, [101, 202]), id="a comment and a space are no membership"),
        pytest.param("101", (101, 101, [101, 202]), id="the first row of a uid"),
        pytest.param("indented", (102, 103, [103]), id="an indented row"),
        pytest.param("104", (104, 105, [105]), id="a short row"),
        pytest.param("108", (108, 109, [109]), id="leading zeros"),
        pytest.param("named", (111, 50, [50]), id="the group of the user's own name is not added"),
        pytest.param("2147483647", (2147483647, 0, [0]), id="an unlisted uid"),
    ],
)
def test_ids(resolve, user, ids):
    assert resolve(user) == ids


@pytest.mark.parametrize(
    ("user", "message"),
    [("huge", "must be in range"), ("absent", "unable to find user"), ("app:absent", "unable to find group")],
)
def test_refused_users(resolve, user, message):
    with pytest.raises(OSError, match=message):
        resolve(user)


@pytest.mark.parametrize("group", [-5, 2**31])
def test_a_volumes_group_outside_the_range_is_refused(tmp_path, group):
    with pytest.raises(OSError, match=f"{group}: uids and gids must be in range"):
        identity.resolve("0", None, [group], strict=False, root=str(tmp_path))


def test_a_capability_with_the_prefix_cap_drops_but_does_not_add():
    assert identity.capability_mask(["CAP_NET_ADMIN"], []) == identity.capability_mask([], [])
    assert identity.capability_mask(["CHOWN", "KILL"], ["ALL", "CAP_KILL"]) == 1 << identity.CAPABILITIES.index("CHOWN")


def test_a_pods_id_map_gives_each_high_id_a_place_of_its_own():
    place = identity.stand_in(1000660000)
    assert identity.high_ids({0, 1000660000, 1000660001}) == [1000660000, 1000660001]
    assert identity.high_ids({place, 1000660000}) == []
    assert identity.id_map(65535, []) == "0 0 1\n1 1 65535"
    assert identity.id_map(65535, [1000660001, 1000660000]).splitlines()[1:] == [
        f"1 1 {place - 1}",
        f"1000660000 {place} 1",
        f"1000660001 {place + 1} 1",
        f"{place + 2} {place + 2} {65534 - place}",
    ]

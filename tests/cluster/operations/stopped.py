"""A stopped cluster whose store holds a few objects, made without starting a process of it."""

from pathlib import Path

from minik8s.cluster.operations.store import datadirs
from minik8s.cluster.state import inventory
from minik8s.cluster.state.home import Home
from tests.cluster.specs import stored_spec

KEY = "/registry/configmaps/default/kept"
VALUE = b'{"kind":"ConfigMap","apiVersion":"v1","metadata":{"name":"kept"},"data":{"k":"a-marked-value"}}'


def stopped_cluster(parent: Path, members: int = 1) -> Home:
    home = Home("demo", parent)
    home.create()
    spec = stored_spec("demo", etcd=members, bridged=False)
    spec.ports = spec.preferred_ports()
    spec.save(home)
    inventory.record_location(home)
    (home.pki / "ca.key").write_text("a key")
    datadirs.rebuild(home, spec, None, {KEY: VALUE}, rewinds=False)
    return home


def stored(home: Home, member: str = "etcd-0") -> dict[str, bytes]:
    return datadirs.read(home, home.etcd(member)).values


def flip_a_bit(path: Path, marker: bytes = b'"a-marked-value') -> None:
    """Turn the quote before every copy of the marked value into a ``#``."""
    content = path.read_bytes()
    assert marker in content
    path.write_bytes(content.replace(marker, b"#" + marker[1:]))

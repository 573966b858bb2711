"""Regenerate the ``*_pb2.py`` modules from all ``.proto`` files: ``python -m minik8s.etcd_raft.proto.generate``."""

import re
import sys

from minik8s import checkout

ROOT = checkout.LINKS
FOLDERS = [
    ROOT / "minik8s" / name
    for name in (
        "apiserver/encryption", "etcd_raft/proto", "kubelet/cri/remote/proto", "kubelet/volumes/csi/proto",
        "kubelet/cm/dra/proto", "kubelet/plugins/proto", "kubelet/probes/proto", "kubelet/cm/devices/proto",
    )
]  # fmt: skip

#: The check by which generated code refuses to load under a protobuf older than its compiler. It is removed, because a
#: project that installs this one may pin its own protobuf. The code works with every release from 5 on, and
#: ``tests/test_packaging.py`` loads it under the oldest.
_VERSION_CHECK = re.compile(
    r"^from google\.protobuf import runtime_version.*?\n|^_runtime_version\.Validate.*?^\)\n", re.MULTILINE | re.DOTALL
)


def main() -> int:
    from grpc_tools import protoc  # noqa: PLC0415 - a development dependency

    checkout.link()
    sources = sorted(str(p.relative_to(ROOT)) for folder in FOLDERS for p in folder.glob("*.proto"))
    code = int(protoc.main(["protoc", f"-I{ROOT}", f"--python_out={ROOT}", f"--pyi_out={ROOT}", *sources]))
    for module in (path for folder in FOLDERS for path in folder.glob("*_pb2.py")):
        module.write_text(_VERSION_CHECK.sub("", module.read_text()))
    return code


if __name__ == "__main__":
    sys.exit(main())

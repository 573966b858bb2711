"""Without subordinate ids, added capabilities are refused only if a program of the image would miss one."""

import os
import struct

import pytest

from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.cri.native import singleuser
from minik8s.kubelet.cri.native.imagestore.store import ImageFiles
from minik8s.kubelet.criapi import SecurityContext

pytestmark = [pytest.mark.linux, pytest.mark.root]

SETUID = {"mode": 0o4755}
PLAIN = {"mode": 0o755}
NET_RAW = {"mode": 0o755, "security.capability": struct.pack("<5I", 0x02000001, 1 << 13, 0, 0, 0)}
SETUID_TO_ANOTHER = SETUID | {"user.overlay.mk8s.owner": b"1:1:2541:"}
ESCALATION = "NET_ADMIN to /sudo as user 1000: set allowPrivilegeEscalation: false if"


@pytest.mark.parametrize(
    ("layers", "added", "security", "refusal"),
    [
        ([{"su": SETUID, "sudo": SETUID, "ping": NET_RAW}], "SYS_PTRACE", {}, ""),
        ([{"su": SETUID, "mount": SETUID}], "NET_RAW", {}, ""),
        ([{"ping": SETUID}], "NET_ADMIN", {}, ""),
        ([{"ping": SETUID}], "NET_RAW", {}, "NET_RAW to /ping"),
        ([{"sudo": SETUID}], "NET_ADMIN", {}, ESCALATION),
        ([{"sudo": SETUID}], "NET_ADMIN", {"no_new_privs": True}, ""),
        ([{"sudo": SETUID}], "NET_ADMIN", {"drop_capabilities": ["NET_ADMIN"]}, ""),
        ([{"sudo": SETUID}], "CHOWN", {"privileged": True}, "SYS_ADMIN to /sudo as user 1000: set runAsUser"),
        ([{"sudo": PLAIN}, {"sudo": SETUID}], "NET_ADMIN", {}, ""),
        ([{"other": PLAIN}, {"sudo": SETUID}], "NET_ADMIN", {}, ESCALATION),
        ([{"at": SETUID_TO_ANOTHER}], "NET_ADMIN", {}, ""),
        ([{"ping": NET_RAW}], "ALL", {"no_new_privs": True}, "give NET_RAW to /ping as user 1000: set runAsUser"),
    ],
)
async def test_another_user_is_refused_only_for_a_program_that_uses_the_capability(
    tmp_path, layers, added, security, refusal
):
    for number, files in enumerate(layers):
        (tmp_path / str(number)).mkdir()
        for name, attributes in files.items():
            path = tmp_path / str(number) / name
            path.touch()
            path.chmod(attributes["mode"])
            for xattr in attributes.keys() - {"mode"}:
                os.setxattr(path, xattr, attributes[xattr])
    image = ImageFiles("id", str(tmp_path), tuple(map(str, range(len(layers)))))
    check = singleuser.require_capabilities(
        SecurityContext(run_as_user=1000, add_capabilities=[added], **security), image
    )
    if refusal:
        with pytest.raises(RuntimeServiceError, match=refusal):
            await check
    else:
        await check

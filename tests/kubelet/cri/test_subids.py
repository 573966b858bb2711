"""The user that is advised when an entrypoint fails to switch to it."""

import pytest

from minik8s.kubelet.cri.shim import subids

DEBIAN = "root:0 daemon:1 bin:2 www-data:33 nobody:65534 _apt:100"
ALPINE = "root:0 bin:1 sshd:22 guest:405 nobody:65534"


@pytest.mark.parametrize(
    ("accounts", "output", "command", "expected"),
    [
        (f"{DEBIAN} nginx:101 app:1000", 'chown("/var/cache/x", 101) failed (22: Invalid argument)', "", [101]),
        (f"{DEBIAN} app:1000", "setgid(33) failed (22: Invalid argument)", "nginx -g daemon off;", [33]),
        (f"{DEBIAN} a:998 postgres:999", 'error: failed switching to "postgres": invalid argument', "", [999]),
        (f"{DEBIAN} a:998 redis:999", "chown: changing ownership of '.': Invalid argument", "redis-server", [999]),
        (f"{DEBIAN} mongodb:999", "chown: changing ownership of '/data/db': Invalid argument", "/bin/mongod", [999]),
        (f"{ALPINE} app:1000", "setuid: Invalid argument (os error 22)", "", [1000]),
        (f"{ALPINE} one:1000 two:1001", "chown: /data: Invalid argument", "start", [1000, 1001]),
        (ALPINE, "chown: /data: Invalid argument", "chown 1001 /data", []),
    ],
)
def test_the_best_evidence_chooses_among_the_images_accounts(accounts, output, command, expected):
    passwd = [entry.replace(":", ":x:").split(":") for entry in accounts.split()]
    line = subids.failure(f"starting\n{output}\nstopping\n".encode()).decode()
    assert line == output.lower()
    assert [uid for _, uid in subids.wanted_users(passwd, line, command)] == expected

"""The profile of a container that names none."""

import errno

from minik8s.kubelet.cri import keyrings
from minik8s.kubelet.cri.native import seccomp

ALLOW = 0x7FFF0000
ENOSYS = 0x00050000 | errno.ENOSYS
X32 = 0x40000000


def test_only_the_keyring_calls_are_denied_and_x32_is_no_way_around():
    segments = seccomp._segments(keyrings.profile()["syscalls"], ALLOW, 0)

    def action(number):
        return [leaf for first, leaf in segments if first <= number][-1]

    numbers = {name: columns[0] for name, columns in seccomp.system_calls().items() if columns[0] >= 0}
    denied = {name: action(number) for name, number in numbers.items() if action(number) != ALLOW}
    assert denied == dict.fromkeys(["add_key", "keyctl", "request_key"], ENOSYS)
    assert action(X32 | numbers["keyctl"]) == ENOSYS

"""``python -m tests.guest [arm64]``: boot a guest and keep it until Ctrl-C, to look around or to run tests in it."""

import argparse
import contextlib
import shlex
import signal

from tests.guest import vm
from tests.guest.architectures import AMD64, ARCHITECTURES

if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("architecture", nargs="?", choices=ARCHITECTURES, default=AMD64.name)
    name = parser.parse_args().architecture
    shard = "guest" if name == AMD64.name else f"guest-{name}"
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with contextlib.suppress(KeyboardInterrupt), vm.booted(ARCHITECTURES[name]) as guest:
        print(f"Log in:     {shlex.join(guest.ssh('user'))}")
        print(f"Run tests:  MK8S_GUEST={guest.directory} .ci/repeat {shard}", flush=True)
        signal.pause()

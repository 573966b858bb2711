"""``python -m tests.guest``: boot the guest and keep it until Ctrl-C, to look around or to run tests in it repeatedly."""

import contextlib
import shlex
import signal

from tests.guest import vm

if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with contextlib.suppress(KeyboardInterrupt), vm.booted() as guest:
        print(f"Log in:     {shlex.join(guest.ssh('user'))}")
        print(f"Run tests:  MK8S_GUEST={guest.directory} ./mk8s test --guest", flush=True)
        signal.pause()

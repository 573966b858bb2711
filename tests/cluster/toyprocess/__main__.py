"""A dummy component: reports that it started, then idles, exits, ignores SIGTERM or listens on a port, depending on its
flags.
"""

import signal
import socket
import sys
import time


def main(argv: list[str] | None = None) -> int:
    arguments = sys.argv[1:] if argv is None else argv
    if "--stubborn" in arguments:  # first: tests signal it as soon as it reports
        signal.signal(signal.SIGTERM, signal.SIG_IGN)
    print("running", *arguments, flush=True)
    if "--exit" in arguments:
        return 3
    listener = None
    for argument in arguments:
        if argument.startswith("--listen="):
            listener = socket.create_server(("127.0.0.1", int(argument.removeprefix("--listen="))))
            print("listening", listener.getsockname()[1], flush=True)
    while True:
        time.sleep(3600)


if __name__ == "__main__":
    sys.exit(main())

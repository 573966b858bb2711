"""The program in the pod of ``test_slow_readers``: it writes known data, and records how far it has got.

write NAME SIZE   to standard output; without arguments, it reads them and the seconds to linger from standard input
serve SIZE        as the response to GET /NAME/SIZE, without a length, so that only EOF ends it; first to FILE
finish            let each writer end after another 20 MiB, which is more than a kubelet reads ahead
status            print ``{NAME: [bytes written, whether the writer still runs]}``
"""

import fcntl
import json
import os
import random
import socketserver
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path

BLOCK = 1 << 16
PORT = 8080
PROGRESS = Path("/progress")
FILE = PROGRESS / "file"
_FINISH = PROGRESS / "finish"
_LAST_BLOCKS = (20 << 20) // BLOCK


def blocks(size: int) -> Iterator[bytes]:
    """Yield ``size`` bytes as lines of 4 KiB, in numbered blocks."""
    line = random.Random(0).randbytes(2048).hex().encode()[1:] + b"\n"
    rest = (line * (BLOCK // len(line)))[8:]
    for number in range(size // BLOCK):
        yield b"%08d" % number + rest


def _write(send: Callable[[bytes], object], name: str, size: str) -> None:
    with open(PROGRESS / name, "wb") as progress:
        fcntl.flock(progress, fcntl.LOCK_EX)
        remaining = _LAST_BLOCKS
        for block in blocks(int(size)):
            send(block)
            progress.truncate(os.fstat(progress.fileno()).st_size + BLOCK)
            if _FINISH.exists():
                remaining -= 1
            if not remaining:
                return


def _is_locked(path: Path) -> bool:
    with path.open() as file:
        try:
            fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
        except BlockingIOError:
            return True
    return False


class _Handler(socketserver.StreamRequestHandler):
    def handle(self) -> None:
        request = list(iter(lambda: self.rfile.readline().strip(), b""))
        if request:
            self.wfile.write(b"HTTP/1.0 200 OK\r\n\r\n")
            _write(self.wfile.write, *request[0].decode().split()[1].split("/")[-2:])


def _print(block: bytes) -> None:
    sys.stdout.buffer.write(block)
    sys.stdout.buffer.flush()


if __name__ == "__main__":
    if sys.argv[1] == "write":
        name, size, linger = [*sys.argv[2:], "0"] if sys.argv[2:] else input().split()
        _write(_print, name, size)
        time.sleep(int(linger))
    elif sys.argv[1] == "serve":
        FILE.write_bytes(b"".join(blocks(int(sys.argv[2]))))
        socketserver.ThreadingTCPServer.request_queue_size = 64
        socketserver.ThreadingTCPServer(("", PORT), _Handler).serve_forever()
    elif sys.argv[1] == "finish":
        _FINISH.touch()
    else:
        print(json.dumps({path.name: [path.stat().st_size, _is_locked(path)] for path in PROGRESS.iterdir()}))

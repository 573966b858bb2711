"""The program of a life's pods. It lists and writes the volumes below /v, for requests through the API's proxy.

Each volume has a *ledger* of a hundred mapped files. While it is switched on, the program writes the next number into
one after the other. So at any moment they hold one number, or two in a row, and a copy that holds more is torn.
"""

import json
import mmap
import os
import select
import signal
import socket
import stat
import zlib

PAGES = 100
VOLUMES = [f"/v/{name}" for name in os.listdir("/v")]


def open_ledger(volume):
    os.makedirs(f"{volume}/ledger", exist_ok=True)
    pages = []
    for number in range(PAGES):
        descriptor = os.open(f"{volume}/ledger/{number:03}", os.O_RDWR | os.O_CREAT)
        if not os.fstat(descriptor).st_size:
            os.write(descriptor, bytes(8))
        pages.append(mmap.mmap(descriptor, 8))
        os.close(descriptor)
    return pages


def describe(path):
    status = os.lstat(path)
    if stat.S_ISLNK(status.st_mode):
        return f"link to {os.readlink(path)}"
    with open(path, "rb") as file:
        digest = zlib.crc32(file.read())
    return f"{digest:08x} {status.st_size} bytes, {status.st_nlink} names, {status.st_mode:o}, user {status.st_uid}"


def write(volume, name, text, link):
    """Add a private file that has a hole and two names, and a link that leads out of the volume."""
    path = f"{volume}/{name}"
    if not os.path.lexists(f"{path}.link"):
        with open(os.open(path, os.O_WRONLY | os.O_CREAT, 0o640), "w") as file:
            file.seek(1 << 16)
            file.write(text)
        if not os.path.exists(f"{path}.same"):
            os.link(path, f"{path}.same")
        os.symlink(link, f"{path}.link")


def reach_a_service():
    try:
        socket.create_connection(("kubernetes.default.svc.cluster.local.", 443), 2).close()
    except OSError as error:
        return repr(error)
    return ""


def answer(order):
    for volume in VOLUMES if "write" in order else ():
        if volume in order["volumes"]:
            write(volume, *order["write"])
    files = {
        os.path.basename(volume): {
            name: describe(f"{volume}/{name}") for name in os.listdir(volume) if name != "ledger"
        }
        for volume in VOLUMES
    }
    ledgers = {name: [int.from_bytes(page) for page in pages] for name, pages in LEDGERS.items()}
    return {"files": files, "ledgers": ledgers, "network": reach_a_service()}


def read_request(connection):
    connection.settimeout(2)
    with connection.makefile("rb") as stream:
        length = 0
        while line := stream.readline().strip().lower():
            if line.startswith(b"content-length:"):
                length = int(line.partition(b":")[2])
        return json.loads(stream.read(length))


def serve():
    listener = socket.create_server(("", 8080))
    is_counting = False
    while True:
        if not select.select([listener], [], [], 0.002 if is_counting else None)[0]:
            for pages in LEDGERS.values():
                number = (int.from_bytes(pages[-1]) + 1).to_bytes(8)
                for page in pages:
                    page[:] = number
            continue
        with listener.accept()[0] as connection:
            try:
                order = read_request(connection)
                is_counting = order.get("count", False)
                body = json.dumps(answer(order)).encode()
                connection.sendall(b"HTTP/1.0 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))
            except (OSError, ValueError) as error:
                print(repr(error), flush=True)


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
    LEDGERS = {name: open_ledger(f"/v/{name}") for name in os.environ["LEDGERS"].split()}
    serve()

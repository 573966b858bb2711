"""A fake of CRI-O's image service over a real container storage, which answers as CRI-O 1.33 did."""

import contextlib
import json
import socket
import threading
from concurrent.futures import ThreadPoolExecutor

import grpc

from minik8s.kubelet.cri.remote.proto import cri_pb2 as pb


class Refusal(Exception):
    pass


class FakeCrioImages(grpc.GenericRpcHandler):
    """``in_use`` has the ids of the images that containers use. It has no registries for short names."""

    def __init__(self, folder):
        self.folder = folder
        self.endpoint = f"unix://{folder}/crio.sock"
        self.in_use = set()
        self.network_error = ""
        self.sandbox_image = "registry.k8s.io/pause:3.10"
        self._index = folder / "root/vfs-images/images.json"

    def service(self, details):
        name = details.method.rpartition("/")[2]

        def answer(request, context):
            try:
                return getattr(pb, f"{name}Response")(**getattr(self, name)(request)).SerializeToString()
            except Refusal as refusal:
                context.abort(grpc.StatusCode.UNKNOWN, str(refusal))

        return grpc.unary_unary_rpc_method_handler(answer, getattr(pb, f"{name}Request").FromString)

    def stored(self):
        return json.loads(self._index.read_text()) if self._index.exists() else []

    def _find(self, name):
        images = self.stored()
        if by_id := [image for image in images if image["id"] == name]:
            return by_id[0]
        if "." not in name.partition("/")[0]:
            raise Refusal(f'short-name "{name}" did not resolve to an alias')
        return next((image for image in images if {name, f"{name}:latest"} & {*image.get("names", ())}), None)

    @staticmethod
    def _message(image):
        """A loaded image has repository digests too, and its id lacks ``sha256:``."""
        tags = image.get("names", [])
        digests = sorted({f"{tag.rpartition(':')[0]}@{image['digest']}" for tag in tags})
        return {"id": image["id"], "repo_tags": tags, "repo_digests": digests}

    def Version(self, request):
        return {"runtime_name": "cri-o", "runtime_version": "1.33.13"}

    def Status(self, request):
        network = {"type": "NetworkReady", "status": not self.network_error, "message": self.network_error}
        return {
            "status": {"conditions": [network]},
            "info": {"config": json.dumps({"sandboxImage": self.sandbox_image})},
        }

    def ListImages(self, request):
        return {"images": [self._message(image) for image in self.stored()]}

    def ImageStatus(self, request):
        image = self._find(request.image.image)
        if image is None:
            return {}
        files = (self.folder / "root/vfs-images" / image["id"]).iterdir()
        config = next(data for file in files if "rootfs" in (data := json.loads(file.read_text() or "{}")))
        return {"image": self._message(image), "info": {"info": json.dumps({"imageSpec": config})}}

    def RemoveImage(self, request):
        """A name is only taken from an image that has others."""
        name = request.image.image
        image = self._find(name)
        remaining = [other for other in self.stored() if other != image]
        if name != image["id"] and (names := [tag for tag in image["names"] if tag != name]):
            remaining.append(image | {"names": names})
        elif image["id"] in self.in_use:
            raise Refusal("image is in use by a container")
        self._index.write_text(json.dumps(remaining))
        return {}

    def serve(self, client):
        """Answer ``GET /config``, and hand anything else to the gRPC server: CRI-O has both on one socket."""
        with client, socket.socket(socket.AF_UNIX) as server, contextlib.suppress(OSError):
            first = client.recv(1 << 16)
            if first.startswith(b"GET /config "):
                config = f'[crio]\nroot = "{self.folder}/root"\nrunroot = "{self.folder}/run"\nstorage_driver = "vfs"\n'
                client.sendall(f"HTTP/1.0 200 OK\r\n\r\n{config}".encode())
                return
            server.connect(f"{self.folder}/grpc.sock")
            server.sendall(first)
            threading.Thread(target=_relay, args=(server, client), daemon=True).start()
            _relay(client, server)


def _relay(source, target):
    with contextlib.suppress(OSError):
        while data := source.recv(1 << 16):
            target.sendall(data)
        target.shutdown(socket.SHUT_RDWR)


@contextlib.contextmanager
def serving(folder):
    """Yield a running fake. ``folder`` must be short enough for a socket."""
    fake = FakeCrioImages(folder)

    def accept(listener):
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=fake.serve, args=(listener.accept()[0],), daemon=True).start()

    with ThreadPoolExecutor(2) as pool, socket.create_server(f"{folder}/crio.sock", family=socket.AF_UNIX) as listener:
        server = grpc.server(pool, handlers=[fake])
        server.add_insecure_port(f"unix:{folder}/grpc.sock")
        server.start()
        accepting = threading.Thread(target=accept, args=(listener,))
        accepting.start()
        try:
            yield fake
        finally:
            listener.shutdown(socket.SHUT_RDWR)
            accepting.join()
            server.stop(None).wait()

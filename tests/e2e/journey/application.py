"""The journey's application. One request shows a pulled image, a built image, a Secret and a claim.

``front`` runs the pulled image behind a NodePort. It asks ``store`` by its Service's name. That runs the built image, as
another user than root, and answers with its Secret and the note on its claim. Like many real programs, it logs
harmless errors when it starts and has a spare optional volume.
"""

import asyncio
import contextlib
import tempfile
from pathlib import Path

from minik8s.util.linux.netns import entered
from tests.kubelet.images import docker_registry
from tests.kubelet.images.registry_server import build, tar_of

REGISTRY = "localhost:5000"
NODE_PORT = 30080
BUILD = "image build app -t store:1 --from mk8s.local/host --to /app --cmd 'python3 /app/main.py'"

_STORE = """
import pathlib, signal, socketserver, sys

class Page(socketserver.StreamRequestHandler):
    def handle(self):
        while self.rfile.readline().strip():
            pass
        secret, note = (pathlib.Path(name).read_text().strip() for name in ("/secret/word", "/data/note"))
        self.wfile.write(f"HTTP/1.0 200 OK\\r\\n\\r\\nbuilt secret={secret} note={note}".encode())

print("[Warning] io_uring_queue_init() failed with EPERM", flush=True)
print("ERROR open /etc/store/extra.conf: no such file or directory", flush=True)
print("serving", flush=True)
signal.signal(signal.SIGTERM, lambda *_: sys.exit())
socketserver.TCPServer.allow_reuse_address = True
socketserver.ThreadingTCPServer(("", 8080), Page).serve_forever()
"""
_FRONT = b"""#!/bin/busybox sh
printf 'Content-Type: text/plain\\r\\n\\r\\npulled '
/bin/busybox timeout 10 /bin/busybox wget -qO- http://store/ 2>&1
"""
_MANIFEST = f"""---
{{apiVersion: v1, kind: Secret, metadata: {{name: store}}, stringData: {{word: first}}}}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {{name: store}}
spec: {{accessModes: [ReadWriteOnce], resources: {{requests: {{storage: 1Mi}}}}}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {{name: store}}
spec:
  selector: {{matchLabels: {{app: store}}}}
  template:
    metadata: {{labels: {{app: store}}}}
    spec:
      nodeSelector: {{kubernetes.io/hostname: node-1}}
      securityContext: {{runAsUser: 1000}}
      containers:
        - name: store
          image: store:1
          volumeMounts:
            - {{name: secret, mountPath: /secret}}
            - {{name: data, mountPath: /data}}
            - {{name: spare, mountPath: /spare}}
      volumes:
        - {{name: secret, secret: {{secretName: store}}}}
        - {{name: data, persistentVolumeClaim: {{claimName: store}}}}
        - {{name: spare, secret: {{secretName: store-1, optional: true}}}}
---
apiVersion: v1
kind: Service
metadata: {{name: store}}
spec: {{selector: {{app: store}}, ports: [{{port: 80, targetPort: 8080}}]}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {{name: front}}
spec:
  selector: {{matchLabels: {{app: front}}}}
  template:
    metadata: {{labels: {{app: front}}}}
    spec:
      nodeSelector: {{kubernetes.io/hostname: FRONT_NODE}}
      containers: [{{name: front, image: "{REGISTRY}/front:1"}}]
---
apiVersion: v1
kind: Service
metadata: {{name: front}}
spec: {{type: NodePort, selector: {{app: front}}, ports: [{{port: 80, targetPort: 8080, nodePort: {NODE_PORT}}}]}}
"""


def page(secret, note):
    """Return what the application answers."""
    return f"pulled built secret={secret} note={note}"


def write_files(folder, front_node):
    """Write ``app``, which ``BUILD`` takes, and the manifest ``app.yaml``."""
    (folder / "app").mkdir()
    (folder / "app/main.py").write_text(_STORE)
    (folder / "app.yaml").write_text(_MANIFEST.replace("FRONT_NODE", front_node))


def _front_image():
    base = tar_of(("bin", None), ("bin/busybox", Path("/bin/busybox").read_bytes()))
    site = tar_of(("www", None), ("www/cgi-bin", None), ("www/cgi-bin/index.cgi", _FRONT))
    serve = "trap exit TERM; /bin/busybox httpd -f -p 8080 -h /www & wait"
    return build([base, site], {"Cmd": ["/bin/busybox", "sh", "-c", serve]})


@contextlib.contextmanager
def registry(network):
    """Serve the image of ``front`` on the loopback of the network namespace at the path ``network``."""
    with tempfile.TemporaryDirectory() as folder, asyncio.Runner() as runner:
        serving = docker_registry.serving(Path(folder))
        try:
            with entered(network):
                runner.run(serving.__aenter__())
                runner.run(docker_registry.push("127.0.0.1:5000", "front", "1", _front_image(), trust_env=False))
            yield
        finally:
            runner.run(serving.__aexit__(None, None, None))

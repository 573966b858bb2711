"""Runs before ``runc create`` on a node of upstream's kubelet, and adds the mounts that ``mk8s.local/host`` needs.

The node's agent (:mod:`kubelet.upstream.agent`) decides which. The first argument is its socket, and the others are
runc's. This file runs as a program before each container, so it uses only the standard library.
"""

import json
import os
import socket
import sys
import time

_IMAGE_ANNOTATION = "io.kubernetes.cri.image-name"
#: Long enough for the supervisor to restart the agent.
_TIMEOUT_SECONDS = 60.0


def _call_agent(agent: str, request: dict[str, object]) -> dict[str, list[object]]:
    """Send a request to the agent's socket and return its response, retrying until the timeout."""
    deadline = time.monotonic() + _TIMEOUT_SECONDS
    while True:
        try:
            with socket.socket(socket.AF_UNIX) as connection:
                connection.settimeout(_TIMEOUT_SECONDS)
                connection.connect(agent)
                connection.sendall(json.dumps(request).encode() + b"\n")
                return dict(json.loads(connection.makefile("rb").read()))
        except OSError, ValueError:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.2)


def main(agent: str, arguments: list[str]) -> None:
    """Prepend the agent's mounts to the ``config.json`` of the bundle that runc's arguments name."""
    path = os.path.join(arguments[arguments.index("--bundle") + 1], "config.json")
    with open(path, encoding="utf-8") as file:
        spec = json.load(file)
    image = spec.get("annotations", {}).get(_IMAGE_ANNOTATION)
    if not image:  # a sandbox
        return
    response = _call_agent(agent, {"image": image, "targets": [mount["destination"] for mount in spec["mounts"]]})
    if "mounts" not in response:
        sys.exit(f"the node's CNI agent says: {response.get('msg')}")
    spec["mounts"][:0] = response["mounts"]
    with open(path, "w", encoding="utf-8") as file:
        json.dump(spec, file)


if __name__ == "__main__":
    main(sys.argv[1], sys.argv[2:])

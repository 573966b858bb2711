"""The private containerd's CNI plugin: a program that forwards each request to the kubelet that owns the sandbox.

It reads environment variables and the network configuration (with the sandbox's annotations) from stdin, and prints
a CNI 0.4.0 result or error. It runs twice per pod, so it imports only the standard library.
"""

import json
import os
import socket
import sys

_ANNOTATIONS = "io.kubernetes.cri.pod-annotations"
_SECONDS = 60.0
_TRY_AGAIN_LATER = 11  # a CNI error code


def ask(socket_path: str, request: dict[str, object]) -> dict[str, object]:
    """Send one JSON request to a unix socket, and return the response."""
    with socket.socket(socket.AF_UNIX) as connection:
        connection.settimeout(_SECONDS)
        os.chdir(os.path.dirname(socket_path))  # socket paths are limited to 107 bytes
        connection.connect(os.path.basename(socket_path))
        connection.sendall(json.dumps(request).encode() + b"\n")
        with connection.makefile("rb") as stream:
            response: dict[str, object] = json.loads(stream.read())
            return response


def main() -> int:
    """Handle one CNI invocation, and return the exit code."""
    command = os.environ["CNI_COMMAND"]
    if command == "VERSION":
        print(json.dumps({"cniVersion": "0.4.0", "supportedVersions": ["0.3.1", "0.4.0"]}))
        return 0
    configuration = json.load(sys.stdin)
    runtime_config = configuration.get("runtimeConfig") or {}
    # On a node of upstream's kubelet, the configuration names the agent that answers in place of ours.
    socket_path = configuration.get("agent") or (runtime_config.get(_ANNOTATIONS) or {}).get("minik8s.io/network", "")
    request = {name: os.environ.get(name, "") for name in ("CNI_COMMAND", "CNI_CONTAINERID", "CNI_NETNS")}
    try:
        response = ask(socket_path, request | {"portMappings": runtime_config.get("portMappings")})
    except (OSError, ValueError) as error:
        if command == "DEL":  # the kubelet cleans up leftovers when it starts
            return 0
        response = {
            "cniVersion": "0.4.0",
            "code": _TRY_AGAIN_LATER,
            "msg": f"the kubelet does not answer at {socket_path!r}: {error}",
        }
    if response:
        print(json.dumps(response))
    return 1 if "code" in response else 0


if __name__ == "__main__":
    sys.exit(main())

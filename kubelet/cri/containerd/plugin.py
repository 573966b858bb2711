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


def ask(place: str, question: dict[str, object]) -> dict[str, object]:
    with socket.socket(socket.AF_UNIX) as connection:
        connection.settimeout(_SECONDS)
        os.chdir(os.path.dirname(place))  # socket paths are limited to 107 bytes
        connection.connect(os.path.basename(place))
        connection.sendall(json.dumps(question).encode() + b"\n")
        with connection.makefile("rb") as answer:
            found: dict[str, object] = json.loads(answer.read())
            return found


def main() -> int:
    command = os.environ["CNI_COMMAND"]
    if command == "VERSION":
        print(json.dumps({"cniVersion": "0.4.0", "supportedVersions": ["0.3.1", "0.4.0"]}))
        return 0
    configuration = json.load(sys.stdin)
    given = configuration.get("runtimeConfig") or {}
    # On a node of upstream's kubelet, the configuration names the agent that answers in place of ours.
    place = configuration.get("agent") or (given.get(_ANNOTATIONS) or {}).get("minik8s.io/network", "")
    question = {name: os.environ.get(name, "") for name in ("CNI_COMMAND", "CNI_CONTAINERID", "CNI_NETNS")}
    try:
        answer = ask(place, question | {"portMappings": given.get("portMappings")})
    except (OSError, ValueError) as e:
        if command == "DEL":  # the kubelet cleans up leftovers when it starts
            return 0
        answer = {
            "cniVersion": "0.4.0",
            "code": 11,
            "msg": f"the kubelet does not answer at {place!r}: {e}",
        }
    if answer:
        print(json.dumps(answer))
    return 1 if "code" in answer else 0


if __name__ == "__main__":
    sys.exit(main())

"""Converts stored objects from protobuf to JSON while no API server runs.

Input and output are JSON objects by key of the store: the values in base64, and the objects that could be decoded.
"""

import contextlib
import sys
from base64 import b64decode

import orjson

from minik8s.apiserver.protobuf.decode import MalformedBody, decode_body

if __name__ == "__main__":
    objects = {}
    for key, value in orjson.loads(sys.stdin.buffer.read()).items():
        with contextlib.suppress(MalformedBody):
            objects[key] = decode_body(b64decode(value))
    sys.stdout.buffer.write(orjson.dumps(objects))

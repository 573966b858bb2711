"""Decrypts and replaces stored values while no API server runs, for a cluster that changes its subnet or directory.

    python -m minik8s.apiserver.encryption.offline CONFIG [--unreadable]

The input is a JSON object that maps keys of the store to ``[stored value, replacement]``, both in base64. The output
maps them to the encrypted replacement or, where that is empty, to the decrypted value. With ``--unreadable`` it has
only the keys whose values an API server with this configuration could not read, and no values.
"""

import asyncio
import sys
from base64 import b64decode, b64encode

import orjson

from minik8s.apimachinery.errors import StatusError
from minik8s.apiserver.encryption import configuration
from minik8s.apiserver.encryption.store import is_readable, keys_for, with_key


async def _transform(configured: list[configuration.ResourceKeys], key: bytes, stored: bytes, new: bytes) -> bytes:
    if not stored:  # a new object
        own = keys_for(configured, key.decode().removeprefix("/registry/"))
        return await with_key(own.seal, new, key) if own else new
    for keys in configured:
        for candidate in keys.keys:  # the key that opens the value is one that its resource accepts
            alone = keys._replace(keys=(candidate,))
            try:
                plaintext, _ = await with_key(alone.open, stored, key)
            except ValueError:
                continue
            return await with_key(alone.seal, new, key) if new else plaintext
    raise ValueError(f"no configured key decrypts {key.decode()}")


async def _main(path: str, mode: str = "") -> None:
    configured = configuration.read(path)
    output = {}
    for key, (stored, new) in orjson.loads(sys.stdin.buffer.read()).items():
        if mode != "--unreadable":
            value = await _transform(configured, key.encode(), b64decode(stored), b64decode(new))
            output[key] = b64encode(value).decode()
        elif not await is_readable(configured, key.removeprefix("/registry/"), key.encode(), b64decode(stored)):
            output[key] = ""
    sys.stdout.buffer.write(orjson.dumps(output))


if __name__ == "__main__":
    try:
        asyncio.run(_main(*sys.argv[1:]))
    except (ValueError, StatusError) as error:
        sys.exit(str(error))

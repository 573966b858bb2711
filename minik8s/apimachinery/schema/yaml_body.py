"""Parse YAML request bodies into JSON values and detect duplicate keys."""

from typing import Any

from minik8s.apimachinery.schema.decoding import DecodeError
from minik8s.apimachinery.schema.depth import MAX_OBJECTS, TOO_MANY, too_many
from minik8s.util.formats import reader

#: As many nodes as fit into the 1.5 MiB that the store takes, at two bytes each. Aliases may stand for as many
#: characters as a JSON body can hold.
LIMITS = reader.Limits(nodes=786_432, aliased_nodes=250_000, aliased_characters=3 << 20)


def parse_yaml(body: bytes) -> tuple[Any, list[str]]:
    """Return the first YAML document, and upstream's message for any duplicate keys. Raises DecodeError."""
    try:
        document = reader.request_body(body, LIMITS)
    except reader.ReadError as error:
        raise _conversion_error(error.detail) from None
    if too_many(document.value):
        raise _conversion_error(f"{TOO_MANY} (the limit is {MAX_OBJECTS:,})")
    duplicates = [f'line {line}: key "{key}" already set in map' for line, key, _ in document.duplicates]
    return document.value, ["yaml: unmarshal errors:\n  " + "\n  ".join(duplicates)] if duplicates else []


def _conversion_error(reason: str) -> DecodeError:
    return DecodeError(f"error converting YAML to JSON: yaml: {reason}")

"""Escapes JSON as Go does, for the fields that Go clients keep as bytes (``RawExtension``, a CRD's ``default``).

Controllers compare those bytes with what they would write: upstream's DaemonSet controller mistakes a revision that is
encoded differently for a hash collision.
"""

#: The kinds that have such fields, by API version and name.
KINDS_WITH_RAW_FIELDS = frozenset(
    {
        ("apps/v1", "ControllerRevision"),
        ("apiextensions.k8s.io/v1", "CustomResourceDefinition"),
        ("resource.k8s.io/v1", "DeviceClass"),
        ("resource.k8s.io/v1", "ResourceClaim"),
        ("resource.k8s.io/v1", "ResourceClaimTemplate"),
    }
)
_ESCAPES = [(character.encode(), b"\\u%04x" % ord(character)) for character in "<>&\u2028\u2029"]


def escape_like_go(text: bytes) -> bytes:
    """Escape the characters in JSON text that ``encoding/json`` escapes and orjson does not."""
    for character, escape in _ESCAPES:
        text = text.replace(character, escape)
    return text

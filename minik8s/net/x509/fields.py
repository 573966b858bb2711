"""The data of a ``Certificate``, apart from its parser."""

from minik8s.net.x509 import names


class Fields:
    """What ``reading`` fills in. A default stands for an absent extension or an unknown type of key."""

    version: int
    issuer: bytes
    subject: bytes
    #: The object identifier and the value of each part of the subject.
    attributes: list[tuple[str, str]]
    not_before: float
    not_after: float
    public_key = b""
    key_type = ""
    key_bits = 256
    #: The type of the key that signed it; None for an algorithm that Go refuses, such as SHA-1.
    signer_key_type: str | None
    #: The encoded value of each extension.
    extensions: dict[str, bytes]
    #: None without basic constraints.
    is_ca: bool | None = None
    max_path_length: int | None = None
    #: Zero, like an empty ``extended_key_usage``, restricts nothing.
    key_usage = 0
    extended_key_usage: tuple[str, ...] = ()
    subject_key_id = b""
    authority_key_id = b""
    alternative_names: tuple[names.Name, ...] = ()
    constraints: names.Constraints | None = None
    policies: tuple[str, ...] = ()
    policy_mappings: tuple[tuple[str, str], ...] = ()
    require_explicit_policy: int | None = None
    inhibit_policy_mapping: int | None = None
    inhibit_any_policy: int | None = None
    has_unhandled_critical_extension = False

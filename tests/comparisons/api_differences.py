"""The listed differences between the API servers, as patterns over a transcript's lines."""

from tests.comparisons.comparison import Listed

LISTED = [
    Listed("a nil list or map is empty here, not null", r"^.*=(null|\[\])\n"),
    Listed("a complete list has no empty continue token", r'^.*/metadata/continue=""\n'),
    Listed("CSIDrivers have this field since 1.35", r"^.*preventPodSchedulingIfMissing.*\n"),
    Listed("CSINodes have a status in 1.37", r"^.*/status=\{\}\n"),
    Listed("a TokenRequest has no UID and no managers", r"^post/metadata/(uid|managedFields).*\n"),
    Listed("a create whose name is taken gets no warnings", r"^(create 409 .*\n)(create warning .*\n)+", r"\1"),
    Listed("upstream names a key without its prefix in a dry run", "Key: /registry/", "Key: /"),
    Listed("nobody owns this annotation", r"^.*f:deprecated.daemonset.template.generation.*\n"),
    Listed("the same for its parent", r"^.*,apps.v1,/fieldsV1/f:metadata/f:annotations/\.=.*\n"),
    Listed("the same refusal in other words", r"(<value>|spec.dataSource)(?=: must match dataSourceRef)"),
    Listed("unsupported fields warn", r"^\w+ warning .*in this cluster.*\n"),
]

"""The wire types and message names that the encoder and the decoder share."""

import struct

EXTENSIONS = "k8s.io.apiextensions_apiserver.pkg.apis.apiextensions.v1."
#: The only message that contains itself.
SCHEMA = EXTENSIONS + "JSONSchemaProps"
DOUBLE = struct.Struct("<d")
#: Wire types.
VARINT = 0
FIXED64 = 1
LENGTH_DELIMITED = 2
FIXED32 = 5

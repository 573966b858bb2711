"""The compact serialization of a JSON Web Token, as upstream's parser reads it."""


def without_whitespace(token: str) -> str:
    """Return a token without the whitespace that upstream ignores, such as the newline at the end of a token's file.

    Upstream reads the issuer first, with a decoder that skips only line breaks. So other whitespace in the payload
    leaves the token invalid.
    """
    parts = token.replace("\r", "").replace("\n", "").split(".")
    return ".".join(part if index == 1 else "".join(part.split()) for index, part in enumerate(parts))

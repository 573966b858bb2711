"""A marker for the values of Secrets, tokens and pull credentials, and a search for it in any encoding."""

import base64

MARKER = "marker-horse-battery-staple"
NUMBER = 73519246801


def encoded(text=MARKER):
    return base64.b64encode(text.encode()).decode()


def _encodings():
    """Yield the markers, and the parts of MARKER's base64 that do not depend on the surrounding text."""
    yield from (MARKER, str(NUMBER), MARKER[:10].encode().hex())
    for offset in range(3):
        yield encoded("x" * offset + MARKER)[4:-4]


def leaks(contents):
    """Return the text around a marker for each item that holds one. ``contents`` maps names to text or bytes."""
    excerpts = {}
    for name, content in contents.items():
        text = content.decode("latin-1") if isinstance(content, bytes) else content
        for encoding in _encodings():
            if (position := text.find(encoding)) >= 0:
                excerpts[name] = text[max(position - 200, 0) : position + 60]
    return excerpts

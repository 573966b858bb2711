"""Makes untrusted text safe to print on a terminal."""


def printable(text: object) -> str:
    """Return the text on one line, with line breaks and other control characters as escapes."""
    text = str(text)
    return text if text.isprintable() else "".join(c if c.isprintable() else ascii(c)[1:-1] for c in text)

"""Makes untrusted text safe to print on a terminal."""


def printable(text: object) -> str:
    """Return the text on one line, with line breaks and other control characters as escapes."""
    text = str(text)
    if text.isprintable():
        return text
    return "".join(character if character.isprintable() else ascii(character)[1:-1] for character in text)

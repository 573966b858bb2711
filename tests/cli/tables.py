"""Normalizes printed tables."""

import re


def without_ages(text: str) -> str:
    """Mask ages, which differ between the two runs, and the padding that their width decides."""
    return re.sub(r"\b(?:(?:\d+m)?\d+s|AGE)\b *|(?<=   )\d+m(?:   +|(?=\n))", "AGE ", text)

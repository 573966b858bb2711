"""Translates Go's names of Unicode classes, such as ``\\p{Letter}``, to RE2's. Upstream: Go's ``regexp/syntax``.

Go knows the long names of categories, and ignores case, spaces, dashes and underscores in a name.
"""

import re
from collections.abc import Iterator

_POSIX_CLASS = re.compile(r"\[:\^?[a-z]{1,6}:\]")
_UNICODE_CLASS = re.compile(r"\\[pP](?:\{[^}]{1,64}\}|[A-Za-z])")
_CLASS_OPENING = re.compile(r"\[\^?\]?")
_IGNORED = str.maketrans("", "", " -_")

#: Unicode's long names of the general categories.
_CATEGORIES = {
    "letter": "L", "uppercaseletter": "Lu", "lowercaseletter": "Ll", "titlecaseletter": "Lt", "modifierletter": "Lm",
    "otherletter": "Lo", "mark": "M", "combiningmark": "M", "nonspacingmark": "Mn", "spacingmark": "Mc",
    "enclosingmark": "Me", "number": "N", "decimalnumber": "Nd", "digit": "Nd", "letternumber": "Nl",
    "othernumber": "No", "punctuation": "P", "punct": "P", "connectorpunctuation": "Pc", "dashpunctuation": "Pd",
    "openpunctuation": "Ps", "closepunctuation": "Pe", "initialpunctuation": "Pi", "finalpunctuation": "Pf",
    "otherpunctuation": "Po", "symbol": "S", "mathsymbol": "Sm", "currencysymbol": "Sc", "modifiersymbol": "Sk",
    "othersymbol": "So", "separator": "Z", "spaceseparator": "Zs", "lineseparator": "Zl", "paragraphseparator": "Zp",
    "other": "C", "control": "Cc", "cntrl": "Cc", "format": "Cf", "surrogate": "Cs", "privateuse": "Co",
}  # fmt: skip
_CASED = r"\p{Lu}\p{Ll}\p{Lt}"
_ASSIGNED = r"\pL\pM\pN\pP\pS\pZ\pC"
#: The classes that RE2 lacks, each as a union and whether it is that union's complement.
_UNIONS = {
    "lc": (_CASED, False), "casedletter": (_CASED, False),
    "assigned": (_ASSIGNED, False), "cn": (_ASSIGNED, True), "unassigned": (_ASSIGNED, True),
}  # fmt: skip


def tokens(pattern: str) -> Iterator[str]:
    """Split a pattern into escapes, quoted texts, POSIX classes, openings of classes and single characters."""
    return (token for token, _ in _scan(pattern))


def _scan(pattern: str) -> Iterator[tuple[str, bool]]:
    """Yield each token, and whether it is inside brackets."""
    position = 0
    in_class = False
    while position < len(pattern):
        end = position + 1
        if pattern.startswith(r"\Q", position):
            closing = pattern.find(r"\E", position)
            end = len(pattern) if closing < 0 else closing + 2
        elif pattern[position] == "\\":
            match = _UNICODE_CLASS.match(pattern, position)
            end = match.end() if match else position + 2
        elif pattern[position] == "[":
            match = _POSIX_CLASS.match(pattern, position) if in_class else _CLASS_OPENING.match(pattern, position)
            end = match.end() if match else end
            in_class = True
        elif pattern[position] == "]":
            in_class = False
        yield pattern[position:end], in_class
        position = end


def to_re2(pattern: str) -> str:
    """Return a Go pattern in RE2's syntax. What RE2 cannot express stays as it is, so that RE2 refuses it."""
    return "".join(
        _unicode_class(token, in_class) if _UNICODE_CLASS.fullmatch(token) else token
        for token, in_class in _scan(pattern)
    )


def _unicode_class(token: str, in_class: bool) -> str:
    name = token[2:].strip("{}")
    negated = (token[1] == "P") != name.startswith("^")
    name = name.removeprefix("^")
    key = name.lower().translate(_IGNORED)
    if key == "ascii":
        posix = "[:^ascii:]" if negated else "[:ascii:]"
        return posix if in_class else f"[{posix}]"
    if key in _UNIONS:
        union, is_complement = _UNIONS[key]
        if negated != is_complement:
            return token if in_class else f"[^{union}]"
        return union if in_class else f"[{union}]"
    # RE2 capitalizes its categories and scripts. It spells a script such as Old_Italic as Unicode does.
    known = _CATEGORIES.get(key) or (name.capitalize() if name.islower() or name.isupper() else name)
    if known == name:
        return token
    return rf"\{'P' if negated else 'p'}{{{known}}}"

"""The one setting that gives a slow runner more time."""

import math
import os

VARIABLE = "MK8S_TIMEOUT_SCALE"
#: The timeout of one API request, in seconds.
REQUEST = 30.0


def scaled(seconds: float) -> float:
    """Multiply a timeout by ``$MK8S_TIMEOUT_SCALE``. Raises ValueError unless that is a positive number."""
    text = os.environ.get(VARIABLE) or "1"
    try:
        scale = float(text)
    except ValueError:
        scale = 0.0
    if not 0 < scale < math.inf:
        raise ValueError(f"{VARIABLE} must be a positive number, such as 3 or 1.5, not {text!r}")
    return seconds * scale

"""Creates the environment in which ``./mk8s`` runs a checkout, using only the standard library.

- :mod:`.environment`: the steps in order; read it first
- :mod:`.packages`: installs the dependencies, with uv where it can and else with pip
- :mod:`.pipconfig`: reads pip's settings, which both installers follow
- :mod:`.lock` reads the pinned versions, and :mod:`.renew` writes them
- :mod:`.index`: downloads single wheels
- :mod:`.editable`: registers the checkout
- :mod:`.bytecode`: compiles ahead

The installation is fast because it avoids pip and a build. uv fetches the dependencies in parallel while our own code
is compiled. Only the dependencies that a start imports are compiled first; the rest follows in the background.
"""

import sys


class InstallError(Exception):
    """A step failed. The message is for the user."""


def say(text: str) -> None:
    """Print a progress message on standard error."""
    sys.stderr.write(f"mk8s: {text}\n")

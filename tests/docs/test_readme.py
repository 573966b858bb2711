"""The README's ``./mk8s`` commands run in their order on one cluster of a plain user, and print what it shows.

Its Compose commands run in ``e2e/compose``, its pytest example in ``macos/test_commands.py``, an installation
with pip in ``test_packaging.py``, and ``./mk8s test`` in ``tests/readme_user.py``.
"""

import re

import pytest

from minik8s.checkout import ROOT
from tests.docs.output import examples
from tests.docs.reader import HELLO_ANSWERS, plain_users_clone
from tests.waiting import stretched

README = (ROOT / "README.md").read_text()
FIRST, *OTHERS = re.findall(r"(?m)^\./mk8s (?!test)[^#\n]*", README)
#: What each command prints, by its name.
PRINTS = {
    "trace": "Schedule spread-",
    "kill": "scheduler",
    "dev": "scheduling on",
    "up": "export KUBECONFIG=",
    "get": "hello-",
    "why": "default",
    "dashboard": "Press Ctrl-C",
    "down": "its data are kept",
}
RUNS_UNTIL_INTERRUPTED = ("dev", "dashboard")


@pytest.mark.long
@pytest.mark.cluster
@pytest.mark.root
def test_commands_succeed_and_print_what_is_shown():
    with plain_users_clone() as source:
        source.environment["BROWSER"] = "true"
        output = source.run(FIRST)
        assert not examples(README)[0].missing(output), output
        assert HELLO_ANSWERS in output
        assert HELLO_ANSWERS in README
        for command in OTHERS:
            name = command.split()[1]
            if name in RUNS_UNTIL_INTERRUPTED:
                terminal = source.terminal(command)
                terminal.expect(PRINTS[name])
                terminal.process.terminate()
                terminal.process.wait(stretched(120))
            else:
                assert PRINTS[name] in source.run(command)

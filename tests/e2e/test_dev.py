"""``mk8s dev`` takes a component into a terminal, and hands it back however it ends."""

import contextlib

import pytest

from tests.e2e.terminal import SourceCopy
from tests.waiting import eventually

pytestmark = [pytest.mark.long, pytest.mark.cluster, pytest.mark.linux]

LEADING = "            await parts.loop.run()\n"


@pytest.fixture(
    scope="module", params=["--nodes=0", pytest.param("--layout=kubeadm --nodes=1", marks=pytest.mark.root)]
)
def source(request, tmp_path_factory):
    with contextlib.closing(SourceCopy(tmp_path_factory.mktemp("dev"))) as source:
        source.run(f"./mk8s up {request.param}")
        yield source


def await_log(source, text):
    eventually(lambda: text in source.run("./mk8s logs scheduler || true"), f"the log has {text!r}", timeout=120)


def test_a_save_restarts_it_into_pdb_and_ctrl_c_hands_it_back(source, request):
    file = source.root / "scheduler/component.py"
    original = file.read_text()
    terminal = source.terminal("./mk8s dev scheduler --watch")
    terminal.expect("--kubeconfig=")
    terminal.expect("scheduling on")
    assert "another terminal" in source.run("! ./mk8s dev scheduler 2>&1")
    if "--nodes=0" in request.node.name:  # a static pod's log goes with the pod
        await_log(source, "continues in the terminal")

    file.write_text(original + "def (\n")
    terminal.expect("SyntaxError")
    file.write_text(original + "raise SystemExit(3)\n")
    terminal.expect("exited with 3; waiting for a save")
    file.write_text(original.replace(LEADING, f"            breakpoint()\n{LEADING}"))
    terminal.expect("(Pdb)")
    terminal.type("p type(parts.queue)\n")
    terminal.expect("SchedulingQueue")

    terminal.type("\x03")
    terminal.expect("handed scheduler back")
    await_log(source, "skipped the breakpoint")
    assert terminal.close() == 0
    file.write_text(original)


@pytest.mark.parametrize("ending", ["hangup", "kill"])
def test_it_is_handed_back_when_the_command_ends_abruptly(source, ending):
    terminal = source.terminal("./mk8s dev scheduler")
    terminal.expect("scheduling on")
    file = source.root / "scheduler/component.py"
    file.write_text(file.read_text().replace(LEADING, f"            log.info('after the {ending}')\n{LEADING}"))
    if ending == "kill":
        terminal.process.kill()
    terminal.close()
    await_log(source, f"after the {ending}")

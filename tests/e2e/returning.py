"""Changes a joined machine's address and images."""

from pathlib import Path

from minik8s.cluster.machines import sharedimages
from tests.e2e.machines import OnLan
from tests.e2e.running import eventually
from tests.security.wires import run


def mk8s(machine: OnLan, *arguments: str) -> str:
    return machine.mk8s(*arguments, "--name", machine.name).stdout


def refusal(machine: OnLan, *arguments: str) -> str:
    result = machine.mk8s(*arguments, "--name", machine.name, check=False)
    assert result.returncode == 1, result.stdout
    return result.stderr


def change_address(machine: OnLan, address: str) -> None:
    run(*machine.prefix, "ip", "addr", "del", f"{machine.address}/24", "dev", "eth0")
    run(*machine.prefix, "ip", "addr", "add", f"{address}/24", "dev", "eth0")
    run(*machine.prefix, "ip", "route", "add", "default", "via", "198.18.7.254")
    machine.address = address


def build(machine: OnLan, tag: str, tmp_path: Path, script: str = "") -> str:
    (tmp_path / "app").mkdir(exist_ok=True)
    (tmp_path / "app/start").write_text(script)
    return mk8s(machine, "image", "build", str(tmp_path / "app"), f"--tag={tag}", "--from=mk8s.local/host", "--to=/app")


def await_image(machine: OnLan, tag: str) -> None:
    index = machine.home.path / "nodes/.images/images.json"
    eventually(lambda: index.exists() and tag in index.read_text(), f"{machine.name} has {tag}", 120, interval=0.5)


def archives(machine: OnLan) -> list[Path]:
    return [file for file in sharedimages.folder(machine.home).glob("[0-9a-f]*") if file.stat().st_size]

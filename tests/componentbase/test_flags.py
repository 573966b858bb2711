from dataclasses import dataclass
from pathlib import Path

import pytest

from minik8s.componentbase.flags import flag, parse, period, several
from minik8s.util.formats.duration import parse_seconds


@pytest.mark.parametrize(
    ("text", "seconds"), [("0", 0), ("1m30s", 90), ("500ms", 0.5), ("1.5h", 5400), ("-10s", -10), ("100us", 1e-4)]
)
def test_durations_are_parsed_as_in_go(text: str, seconds: float) -> None:
    assert parse_seconds(text) == pytest.approx(seconds)


@pytest.mark.parametrize("text", ["", "10", "5 s", "s", "1m30", "abc", "-"])
def test_invalid_duration_is_rejected(text: str) -> None:
    with pytest.raises(ValueError, match="invalid duration"):
        parse_seconds(text)


def _even(text: str) -> int:
    if int(text) % 2:
        raise ValueError(f"{text} is odd")
    return int(text)


@dataclass(frozen=True, kw_only=True)
class Options:
    store: str = flag("", "where", required=True)
    lead: bool = flag(True, "100% of the time")
    wait: float = period("5s", "how long")
    names: tuple[str, ...] = several("a,b", "who", name="name")
    size: int = flag("4", "an even number", read=_even)
    mode: str = flag("fast", "how", choices=("fast", "slow"))

    def __post_init__(self) -> None:
        if self.lead and self.mode == "slow":
            raise ValueError("a leader is fast")


def read(*arguments: str) -> Options:
    return parse(Options, ["--store=s", *arguments], "test", "A test.")


def test_flag_defaults_are_parsed_like_given_values() -> None:
    assert read() == Options(store="s", lead=True, wait=5.0, names=("a", "b"), size=4, mode="fast")


@pytest.mark.parametrize(
    ("arguments", "value"), [([], True), (["--lead"], True), (["--lead=false"], False), (["--lead", "true"], True)]
)
def test_boolean_flags_work_with_or_without_a_value(arguments: list[str], value: bool) -> None:
    assert read(*arguments).lead is value


def test_list_flags_accept_commas_and_repetition() -> None:
    assert read("--name=x,y", "--name", "z").names == ("x", "y", "z")


@pytest.mark.parametrize(
    ("wrong", "said"),
    [
        ("--lead=perhaps", "neither true nor false"),
        ("--wait=soon", "invalid duration"),
        ("--unknown", "unrecognized"),
        ("--wai=5s", "unrecognized"),
        ("--size=3", "3 is odd"),
        ("--mode=medium", "none of fast, slow"),
        ("--mode=slow", "a leader is fast"),
        ("--store=", "required: --store"),
        ("--config=/no/such/file", "No such file"),
    ],
)
def test_bad_flags_end_the_process_with_a_reason_and_code_2(
    wrong: str, said: str, capsys: pytest.CaptureFixture[str]
) -> None:
    with pytest.raises(SystemExit) as ended:
        read(wrong)
    assert ended.value.code == 2
    assert said in capsys.readouterr().err


def test_help_shows_every_flag_and_its_default(capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit):
        read("--help")
    printed = capsys.readouterr().out
    assert "100% of the time (default: True)" in printed
    assert "--name" in printed
    assert "(default: 5s)" in printed


def test_command_line_overrides_the_config_file(tmp_path: Path) -> None:
    file = tmp_path / "config.yaml"
    file.write_text("lead: false\nwait: 1m\nname: [x, y]\nmode: slow\n")
    assert read(f"--config={file}", "--wait=2m", "--name=z") == Options(
        store="s", lead=False, wait=120.0, names=("z",), mode="slow"
    )


@pytest.mark.parametrize(
    ("text", "said"), [("leed: true", "there is no flag --leed"), ("- a", "want a mapping"), ("a: [", "config.yaml")]
)
def test_invalid_config_file_is_rejected(
    text: str, said: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    file = tmp_path / "config.yaml"
    file.write_text(text)
    with pytest.raises(SystemExit):
        read(f"--config={file}")
    assert said in capsys.readouterr().err


@dataclass(frozen=True, kw_only=True)
class Numbers:
    count: int = flag(1, "how many")
    rate: float = flag(1.0, "how often")
    secure_port: int = flag(1, "where")
    pids: int = flag(-1, "the limit", sign="any")
    ttl: float = period("1s", "how long")
    interval: float = period("1s", "the pause", sign="positive")
    names: tuple[str, ...] = several("a", "who")


@pytest.mark.parametrize(
    ("line", "complaint"),
    [
        ("count: -1", "--count: must not be negative"),
        ("count: 99999999999", "--count: must be at most 2147483647"),
        ("count: 2.7", "--count: invalid literal"),
        ("rate: nan", "--rate: must be a finite number"),
        ("secure-port: 70000", "--secure-port: must be at most 65535"),
        ("ttl: -1s", "--ttl: must not be negative"),
        ("ttl: 10", "--ttl: invalid duration '10'"),
        ("interval: 0s", "--interval: must be greater than 0"),
    ],
)
def test_absurd_number_in_a_file_is_refused_by_name(tmp_path, capsys, line, complaint):
    (tmp_path / "flags.yaml").write_text(line)
    with pytest.raises(SystemExit):
        parse(Numbers, [f"--config={tmp_path}/flags.yaml"], "test", "")
    assert complaint in capsys.readouterr().err


def test_zero_an_empty_list_and_a_meaningful_negative_are_read_as_written(tmp_path):
    (tmp_path / "flags.yaml").write_text("{ttl: 0s, names: [], pids: -2}")
    assert parse(Numbers, [f"--config={tmp_path}/flags.yaml"], "test", "") == Numbers(ttl=0, names=(), pids=-2)

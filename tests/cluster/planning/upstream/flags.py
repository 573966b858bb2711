"""Reads the flags of a planned process."""

from pathlib import Path

from minik8s.cluster.state.home import Home

HOME = Home("demo", Path("/h"))


def flags(process):
    """The value of each flag; the last one wins."""
    return dict(flag.removeprefix("--").partition("=")[::2] for flag in process.flags)

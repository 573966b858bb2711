"""Runs the user's editor on a temporary file. Upstream: ``kubectl/pkg/cmd/util/editor``."""

import os
import shlex
import tempfile
from pathlib import Path

from minik8s.cli.util.errors import CliError
from minik8s.util.formats import reader
from minik8s.util.formats.reader.source import check_line_ends
from minik8s.util.host import programs


def launch_editor(text: str, *, windows: bool = False, environment: dict[str, str] | None = None) -> str:
    """Open the text in the user's editor and return the saved result. A file that cannot be read is left in place."""
    text = text.replace("\n", "\r\n") if windows else text
    editor = os.environ.get("KUBE_EDITOR") or os.environ.get("EDITOR") or "vi"
    path = Path(save_temporary(text))
    is_kept = False
    try:
        if programs.run_attached([*shlex.split(editor), path], env=environment).code:
            raise CliError(f'there was a problem with the editor "{editor}"')
        edited = reader.decode(path.read_bytes(), "the edited file")
        check_line_ends(edited, "the edited file")
        return edited.replace("\r\n", "\n")
    except FileNotFoundError:
        raise CliError(f'unable to launch the editor "{editor}"') from None
    except reader.ReadError as error:
        is_kept = True
        raise CliError(f'{error}\nA copy of your changes has been stored to "{path}"') from None
    finally:
        if not is_kept:
            path.unlink(missing_ok=True)


def save_temporary(text: str) -> str:
    """Write the text to a new temporary file, which is not deleted, and return its path."""
    with tempfile.NamedTemporaryFile(
        "w", encoding="utf-8", newline="", prefix="mk8s-edit-", suffix=".yaml", delete=False
    ) as file:
        file.write(text)
    return file.name

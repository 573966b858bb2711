"""The entry point of ``mk8s``: sets up the interpreter, then runs the command. Upstream: ``cmd/kubectl``."""

import gc
import io
import os
import sys

from minik8s import RUNS_CLUSTERS, USE_WSL
from minik8s.cli.registry import find
from minik8s.cli.root import run


def _use_utf8() -> None:
    """Treat arguments, file names and output as UTF-8 whatever the locale, as kubectl does."""
    if sys.getfilesystemencoding() != "utf-8" and os.environ.get("PYTHONUTF8") != "1":
        # The interpreter chooses how to decode arguments and file names only when it starts.
        command = [sys.executable, "-X", "utf8", *sys.orig_argv[1:]]
        os.execve(sys.executable, command, {**os.environ, "PYTHONUTF8": "1"})
    if isinstance(sys.stdout, io.TextIOWrapper):
        sys.stdout.reconfigure(encoding="utf-8", errors="surrogateescape")


def _print_notice() -> None:
    """Print what Compose's ``admin`` container has to tell whoever runs a command in it."""
    if (file := os.environ.get("MK8S_NOTICE_FILE")) and os.path.exists(file):
        with open(file) as notice:
            sys.stderr.write(notice.read())


def _drop_unwritable_output() -> None:
    """Keep the interpreter from failing again at exit, if it is the output that goes to a full disk."""
    try:
        sys.stdout.flush()
    except OSError:
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())


def _hand_over(arguments: list[str]) -> None:
    """Run the command on Python 3.14 instead. Returns only if that cannot be had, after saying why."""
    from minik8s.installer import program

    try:
        program.hand_over(arguments)
    except program.InstallationError as error:
        print(f"error: {error}", file=sys.stderr)
    except KeyboardInterrupt:
        raise SystemExit(130) from None


def main(argv: list[str] | None = None) -> int:
    """Run a command line, by default this process's, and return its exit code."""
    if sys.platform == "win32":
        print(f"error: {USE_WSL}", file=sys.stderr)
        return 1
    if not RUNS_CLUSTERS:
        _hand_over(sys.argv[1:] if argv is None else argv)
        return 1
    if argv is None:
        _use_utf8()
        _print_notice()
    # Imports dominate a short command, and garbage collection during them costs a tenth of its time.
    gc.disable()
    try:
        code = run(*find(sys.argv[1:] if argv is None else argv))
        sys.stdout.flush()
        return code
    except KeyboardInterrupt:
        return 130
    except BrokenPipeError:
        # The reader of our output (head, less) has exited. Keep the interpreter from reporting that at exit.
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        return 1
    except Exception as error:
        from minik8s.cli.util.crashes import explain

        if not (message := explain(error)):
            raise
        print(f"error: {message}", file=sys.stderr)
        _drop_unwritable_output()
        return 1
    finally:
        gc.freeze()  # skip the collection at exit, too
        gc.enable()


if __name__ == "__main__":
    sys.exit(main())

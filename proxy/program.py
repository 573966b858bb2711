"""The base class for running packet-filter commands (iptables and nft)."""

import asyncio
import contextlib


class ProgramError(Exception):
    """A packet-filter command failed; the message is its error output."""


class Program:
    """Runs commands, each preceded by ``prefix`` (such as ``ip netns exec NAME`` for another namespace)."""

    refusal: type[ProgramError] = ProgramError

    def __init__(self, prefix: tuple[str, ...] = ()) -> None:
        self._prefix = prefix

    async def _run(self, *command: str, stdin: str | None = None) -> str:
        """Run a command and return its output. Raises the class's ``refusal`` if it fails."""
        process = await asyncio.create_subprocess_exec(
            *self._prefix,
            *command,
            stdin=asyncio.subprocess.PIPE if stdin is not None else asyncio.subprocess.DEVNULL,
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.PIPE,
        )
        try:
            output, errors = await process.communicate(stdin.encode() if stdin is not None else None)
        except asyncio.CancelledError:
            # Kill it, or an abandoned process would keep the lock. It may have exited already.
            with contextlib.suppress(ProcessLookupError):
                process.kill()
            await process.wait()
            raise
        if process.returncode:
            detail = errors.decode().strip() or f"exit {process.returncode}"
            raise self.refusal(f"{' '.join(command)}: {detail}")
        return output.decode()

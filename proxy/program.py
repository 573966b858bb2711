"""The base class for running packet-filter commands (iptables and ipvsadm)."""

from minik8s.util.host import programs


class ProgramError(Exception):
    """A packet filter has refused a change; the message says why."""


class Program:
    """Runs commands, each preceded by ``prefix`` (such as ``ip netns exec NAME`` for another namespace)."""

    refusal: type[ProgramError] = ProgramError

    def __init__(self, prefix: tuple[str, ...] = ()) -> None:
        self._prefix = prefix

    async def _run(self, *command: str, stdin: str | None = None) -> str:
        """Run a command and return its output. Raises the class's ``refusal`` if it fails."""
        # No timeout: the time grows with the number of Services, and a killed sync would only begin again.
        result = await programs.run_async([*self._prefix, *command], stdin=(stdin or "").encode(), timeout=None)
        if result.code:
            raise self.refusal(f"{' '.join(command)}: {result.errors}")
        return result.output

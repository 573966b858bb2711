"""The proxy's way to the kernel's nftables, for Services and for NetworkPolicies."""

import asyncio
from collections.abc import Callable, Iterable

from minik8s.componentbase.tracing import tracehooks
from minik8s.proxy.program import ProgramError
from minik8s.util.linux.nftcommands import PartlyAppliedError, Ruleset, Step


class NftablesError(ProgramError):
    @property
    def is_partly_applied(self) -> bool:
        return isinstance(self.__cause__, PartlyAppliedError)


class Kernel:
    """Makes each request in a thread, because thousands of Services take seconds. Raises :class:`NftablesError`.

    Pass ``connect`` to manage another network namespace.
    """

    def __init__(self, connect: Callable[[], Ruleset] = Ruleset) -> None:
        self._connect = connect

    def why_unusable(self) -> str | None:
        """Return the reason why nftables cannot be used here, or None if it can."""
        try:
            with self._connect() as ruleset:
                ruleset.generation()
        except PermissionError:
            return "nftables needs the capability NET_ADMIN"
        except OSError as error:
            return f"nf_tables cannot be used ({error.strerror})"
        return None

    async def call[T](self, request: Callable[[Ruleset], T]) -> T:
        def run(ruleset: Ruleset) -> T:
            with ruleset:
                return request(ruleset)

        try:
            return await asyncio.to_thread(run, self._connect())  # a thread may be in another namespace than the caller
        except OSError as error:
            raise NftablesError(error.strerror or str(error)) from error
        except ValueError as error:
            raise NftablesError(str(error)) from error

    async def write(self, steps: Iterable[Step]) -> None:
        """Apply the steps, as :meth:`.Ruleset.apply` does. A generator runs in the thread."""
        with tracehooks.span("nft", "", __name__, "client") as span:
            commands = await self.call(lambda ruleset: ruleset.apply(steps))
            if span is not None:
                span.summary = f"{len(commands)} commands"
                span.attributes["rules"] = [command.text for command in commands]

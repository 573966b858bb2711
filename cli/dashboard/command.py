"""Starts the gateway, opens a browser, and serves until interrupted."""

import asyncio
import contextlib
import logging
import os
import socket
import sys
import threading
import webbrowser

import uvicorn

from minik8s.cli import flags
from minik8s.cli.command import declare
from minik8s.cli.dashboard import libraries
from minik8s.cli.dashboard.forwarding import PUBLISHED_PORT
from minik8s.cli.dashboard.gateway import Gateway
from minik8s.cli.dashboard.guard import Guard
from minik8s.cli.flaggroups import GlobalOptions
from minik8s.cli.util.errors import CliError, UsageError
from minik8s.cli.util.session import Session, concurrent
from minik8s.componentbase.serving import connection
from minik8s.kubeclient.rest import ApiError
from minik8s.net import socketerror


class DashboardOptions(GlobalOptions):
    open: bool = flags.boolean("start a browser; with --open=false, only print the address", default=True)
    port: int = flags.integer("port to listen on, at 127.0.0.1 (0: any free port)", short="p")


@declare(
    "dashboard",
    DashboardOptions,
    examples="""
    mk8s dashboard
    mk8s dashboard --as jane -n shop             # what this user would see
    mk8s dashboard --kubeconfig FILE             # another cluster
    mk8s dashboard --open=false --port 8002      # on a server, for ssh -L 8002:127.0.0.1:8002
    """,
)
@concurrent
async def dashboard(session: Session, options: DashboardOptions) -> int:
    """Serve the dashboard on a loopback port until SIGINT or SIGTERM."""
    if options.words:
        raise UsageError(f"unexpected argument {options.words[0]!r}")
    files = libraries.locate()
    guard = Guard()
    with _listen(options.port) as listener:
        await _require_page(session)
        origin = f"http://127.0.0.1:{listener.getsockname()[1]}"
        print(f"Dashboard of {session.config.server}:\n\n  {origin}/{guard.secret}/\n")
        print("This address acts with your rights: do not share it. Press Ctrl-C to stop.", flush=True)
        if options.open and _has_desktop():
            # In a thread, because a browser named by $BROWSER is waited for.
            threading.Thread(target=_open, args=(f"{origin}/{guard.ticket}/",), daemon=True).start()
        config = connection.configure(
            Gateway(session, guard, files),
            ws="websockets-sansio",
            ws_per_message_deflate=False,
            log_level="error",
            timeout_graceful_shutdown=2,
        )
        server = uvicorn.Server(config)
        # Requests that Ctrl-C cuts short are no errors.
        logging.getLogger("uvicorn.error").addFilter(lambda record: not server.should_exit)
        with contextlib.suppress(asyncio.CancelledError):  # Ctrl-C is the normal way to stop
            await server.serve([listener])
            await asyncio.sleep(0)  # uvicorn raises the signal again, which cancels this task
    return 0


def _listen(port: int) -> socket.socket:
    host = "127.0.0.1"
    if published := os.environ.get(PUBLISHED_PORT):
        if str(port) not in ("0", published):
            raise UsageError(f"this container publishes only port {published}; MK8S_DASHBOARD_PORT changes that")
        # The engine forwards the host's 127.0.0.1 to the container's own address.
        host = "0.0.0.0"
        port = int(published)
    if not 0 <= port <= 65535:
        raise UsageError(f"--port must be between 0 and 65535, not {port}")
    try:
        return socket.create_server((host, port))
    except OSError as error:
        why = socketerror.reason(error)
        advice = "stop the dashboard that runs already" if published else "without --port, a free port is chosen"
        raise CliError(f"cannot listen on {host}:{port}: {why}; {advice}") from None


async def _require_page(session: Session) -> None:
    """Raise CliError unless the API server serves the dashboard to this user."""
    try:
        await session.client.request("GET", "/dashboard/")
    except ApiError as error:
        if error.code not in (403, 404):
            raise
        raise CliError(
            f"{session.config.server} does not serve the dashboard to you: {error.message}\n"
            "It takes a minik8s API server of this release ('mk8s upgrade' updates a running cluster), "
            "and the ClusterRole minik8s:dashboard, which every authenticated user has by default."
        ) from None


def _has_desktop() -> bool:
    """Return whether to start a browser: not as root under sudo, and not a text browser in this terminal."""
    if os.environ.get("BROWSER"):
        return True
    if os.environ.get("SUDO_UID") and os.geteuid() == 0:
        return False
    return sys.platform != "linux" or bool(os.environ.get("DISPLAY") or os.environ.get("WAYLAND_DISPLAY"))


def _open(url: str) -> None:
    if not webbrowser.open(url):
        print("No browser could be started; open the address yourself.", file=sys.stderr)

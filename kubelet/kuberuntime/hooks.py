"""Runs postStart and preStop lifecycle hooks. Upstream: ``pkg/kubelet/lifecycle/handlers.go``."""

import asyncio

from minik8s.apimachinery import v1
from minik8s.apimachinery.release import MINOR
from minik8s.kubelet.criapi import RuntimeService
from minik8s.kubelet.pleg.cache import PLEG
from minik8s.kubelet.probes import handlers, http
from minik8s.kubelet.probes.handlers import HandlerError
from minik8s.net.httpstream import HttpError

HTTP_FALLBACK = "LifecycleHTTPFallback"
_USER_AGENT = f"kube-lifecycle/1.{MINOR}"


class HookFailed(Exception):
    """A lifecycle hook failed. The message goes into an event."""


class HandlerRunner:
    """Runs the exec, httpGet and sleep handlers of lifecycle hooks."""

    def __init__(self, runtime: RuntimeService, cache: PLEG) -> None:
        self._runtime = runtime
        self._cache = cache

    async def run(
        self, handler: v1.LifecycleHandler, uid: str, container: v1.Container, container_id: str
    ) -> str | None:
        """Run one hook of a container in pod ``uid``. Raises HookFailed. The caller must apply a timeout.

        Return the message for the event :data:`HTTP_FALLBACK`, if it is due.
        """
        return await _run(self._runtime, handler, container, container_id, self._cache.ips(uid)[0])


async def _run(
    runtime: RuntimeService, handler: v1.LifecycleHandler, container: v1.Container, container_id: str, pod_ip: str
) -> str | None:
    try:
        if "exec" in handler:
            command = handler["exec"].get("command") or []
            outcome = await handlers.exec_command(runtime, container_id, command, 0)
            if not outcome.good:
                raise HookFailed(f"command '{' '.join(command)}' exited with a failure: {outcome.output.strip()}")
        elif "httpGet" in handler:
            return await _http_hook(handler["httpGet"], container, pod_ip)
        elif "sleep" in handler:
            await asyncio.sleep(handler["sleep"].get("seconds") or 0)
        else:
            raise HookFailed("Invalid handler")  # also tcpSocket, which upstream accepts and fails in the same way
    except HandlerError as error:
        raise HookFailed(str(error)) from None
    return None


async def _http_hook(action: v1.HTTPGetAction, container: v1.Container, pod_ip: str) -> str | None:
    """Send a lifecycle hook's request, and wait for the response, whatever its status. Raises HandlerError.

    If an HTTPS hook meets a plain HTTP server, it is sent again without TLS, and a warning is returned.
    """
    try:
        url, headers = handlers.http_target(action, container, pod_ip, user_agent=_USER_AGENT)
        try:
            await http.get(url, headers, None)
        except http.PlainHttpError:
            headers.pop("Authorization", None)  # it was meant to be encrypted
            location = url.partition("://")[2]
            await http.get(f"http://{location}", headers, None)
            authority = location.partition("/")[0]
            return f"request to HTTPS lifecycle hook {authority} got HTTP response, retry with HTTP succeeded"
    except HttpError as error:
        raise HandlerError(str(error)) from None
    return None

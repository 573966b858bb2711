"""Watches the Secrets that basic authentication names, each by itself, so that no other Secret is held in memory."""

import asyncio
from collections.abc import Callable, Iterable

from minik8s.addons.ingress.annotations.htpasswd import Passwords
from minik8s.addons.ingress.annotations.settings import BasicAuth
from minik8s.apimachinery import meta
from minik8s.kubeclient import Client, Informer
from minik8s.kubeclient.informer import without_managed_fields


class AuthSecrets:
    """The passwords in Secrets, by ``namespace/name``.

    ``changed`` is called with a Secret's users when it is first known, or changes.
    """

    def __init__(self, client: Client, changed: Callable[[Iterable[str]], None]) -> None:
        self._secrets = client.resource("v1", "secrets")
        self._changed = changed
        self._users: dict[str, set[str]] = {}
        self._informers: dict[str, Informer] = {}
        self._tasks: dict[str, asyncio.Task[None]] = {}
        #: By Secret, and by whether it is read as a map.
        self._parsed: dict[str, dict[bool, Passwords]] = {}

    def hold(self, key: str, user: str) -> None:
        """Watch a Secret for the Ingress ``user``."""
        self._users.setdefault(key, set()).add(user)
        if key not in self._informers:
            namespace, name = meta.split_key(key)
            informer = Informer(
                self._secrets,
                namespace=namespace,
                field_selector=f"metadata.name={name}",
                transform=without_managed_fields,
            )
            self._informers[key] = informer
            self._tasks[key] = asyncio.create_task(self._follow(key, informer))

    def release(self, key: str, user: str) -> None:
        """Undo ``hold``, and stop watching a Secret that then has no user."""
        self._users[key].discard(user)
        if not self._users[key]:
            del self._users[key]
            del self._informers[key]
            self._tasks.pop(key).cancel()
            self._parsed.pop(key, None)

    async def _follow(self, key: str, informer: Informer) -> None:
        def changed(_: object) -> None:
            self._parsed.pop(key, None)
            self._changed(self._users.get(key, ()))

        informer.on_any(changed)
        async with asyncio.TaskGroup() as group:
            group.create_task(informer.run())
            await informer.wait_synced()
            self._changed(self._users.get(key, ()))

    def is_known(self, key: str) -> bool:
        """Return whether a watched Secret has been looked up, whether or not it exists."""
        return self._informers[key].has_synced

    def passwords(self, auth: BasicAuth) -> Passwords | None:
        """Return the passwords of a watched Secret, or None if it does not exist."""
        secret = self._informers[auth.secret].get(auth.secret)
        if secret is None:
            return None
        parsed = self._parsed.setdefault(auth.secret, {})
        if auth.as_map not in parsed:
            parsed[auth.as_map] = Passwords(secret, as_map=auth.as_map)
        return parsed[auth.as_map]

    async def wait_synced(self) -> None:
        """Wait until the Secrets that are watched now are known, or no longer watched."""
        for informer, following in [(informer, self._tasks[key]) for key, informer in self._informers.items()]:
            synced = asyncio.create_task(informer.wait_synced())
            try:
                await asyncio.wait((synced, following), return_when=asyncio.FIRST_COMPLETED)
            finally:
                synced.cancel()

    async def stop(self) -> None:
        """Stop all watches, and wait for them to end."""
        for task in self._tasks.values():
            task.cancel()
        await asyncio.gather(*self._tasks.values(), return_exceptions=True)

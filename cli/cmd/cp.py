"""``mk8s cp``: copies files as a tar stream over ``exec``, so the container needs ``tar``. Upstream:
``kubectl/pkg/cmd/cp``.
"""

import asyncio
import contextlib
import os
import sys
import tarfile
import tempfile
from pathlib import Path, PurePosixPath
from typing import IO, NamedTuple

from minik8s.cli import flags
from minik8s.cli.cmd.exec import PROTOCOLS, exit_code, parse_outcome
from minik8s.cli.command import declare
from minik8s.cli.flaggroups import GlobalOptions
from minik8s.cli.resource import pods
from minik8s.cli.util.errors import CliError
from minik8s.cli.util.session import Session, concurrent
from minik8s.kubeclient import streams
from minik8s.kubeclient.transport.wire import ConnectionBroken

_CHUNK = 1 << 16


class FileSpec(NamedTuple):
    """The source or destination of a copy. ``pod`` is empty for a local path."""

    pod: str
    namespace: str
    path: str


def parse_file_spec(text: str) -> FileSpec:
    """Parse ``namespace/pod:path``, ``pod:path`` or a local ``path``."""
    before, colon, path = text.partition(":")
    if not colon:
        return FileSpec("", "", text)
    if not path:
        raise CliError("filepath can not be empty")
    namespace, slash, pod = before.rpartition("/")
    if "/" in namespace or not pod or (slash and not namespace):
        return FileSpec("", "", text)
    return FileSpec(pod, namespace, path)


class CpOptions(GlobalOptions):
    container: str = flags.string("container to use (default: the pod's default container)", short="c")
    no_preserve: bool = flags.boolean("do not restore the modes of downloaded files")
    retries: int = flags.integer("how often to retry a download whose connection breaks (-1: no limit)")


@declare(
    "cp",
    CpOptions,
    usage="<file-spec-src> <file-spec-dest>",
    examples="""
    mk8s cp page.html web-0:/srv/index.html
    mk8s cp shop/web-0:/var/log/app logs
    """,
)
@concurrent
async def copy(session: Session, options: CpOptions) -> int:
    """Copy a file or directory to or from a container. Only a download is retried."""
    if len(options.words) != 2:
        raise CliError("source and destination are required")
    source, destination = map(parse_file_spec, options.words)
    if source.pod and destination.pod:
        raise CliError("one of src or dest must be a local file specification")
    if not (source.pod or destination.pod):
        raise CliError("one of src or dest must be a remote file specification")

    remote = source if source.pod else destination
    if remote.namespace:
        session.namespace = remote.namespace
    pod = await session.client.resource("v1", "pods").get(remote.pod, session.namespace)
    pods.check_not_completed(pod, "exec into")
    pods.check_container(pod, options.container)
    container = options.container or pods.default_container(pod)
    path = session.client.resource("v1", "pods").path(session.namespace, remote.pod, "exec")

    retries_left = options.retries
    while source.pod:
        try:
            return await _download(
                session, path, container, source.path, destination.path, keep=not options.no_preserve
            )
        except ConnectionBroken:
            if not retries_left:
                raise
            retries_left -= 1
    return await _upload(session, path, container, source.path, destination.path, keep=not options.no_preserve)


def _params(container: str, command: list[str], *, stdin: bool) -> list[tuple[str, str]]:
    flags = ["stdout", "stderr", *(["stdin"] if stdin else [])]
    return [("container", container), *(("command", word) for word in command), *((flag, "true") for flag in flags)]


async def _upload(session: Session, path: str, container: str, local: str, remote: str, *, keep: bool = True) -> int:
    """Copy a local path into the container. ``path`` is the pod's ``exec`` endpoint. Return tar's exit code."""
    if not os.path.lexists(local):
        raise CliError(f"{local} doesn't exist in local filesystem")
    # Like cp: copy into the destination if it is a directory, else copy to that name.
    is_directory = await _run(session, path, container, ["test", "-d", remote]) == 0
    folder, name = (remote, _last_name(local)) if is_directory else os.path.split(remote.rstrip("/"))
    ownership = [] if keep else ["--no-same-permissions", "--no-same-owner"]
    command = ["tar", *ownership, "-xmf", "-", *(["-C", folder] if folder else [])]
    async with streams.connect(session.client, path, _params(container, command, stdin=True), PROTOCOLS) as channels:
        sending = asyncio.create_task(_send_archive(channels, local, name))
        try:
            code = await _wait_for_exit(channels, None)
        finally:
            sending.cancel()  # tar may have failed before it had read everything
            [error] = await asyncio.gather(sending, return_exceptions=True)
        if isinstance(error, Exception):
            raise error
        return code


def _last_name(path: str) -> str:
    """Return the name that a source gets within a directory. It is ``.`` for ``DIR/.``, which means the contents."""
    name = os.path.basename(path.rstrip("/"))
    return "." if name in ("", "..") else name


def _add(archive: tarfile.TarFile, local: str, name: str) -> None:
    """Add a file or a tree. As in kubectl, only an empty directory has an entry.

    An entry would make tar replace a file of that name, or change the owner and mode of an existing directory.
    """
    if os.path.islink(local) or not os.path.isdir(local):
        archive.add(local, arcname=name)
    elif entries := sorted(os.listdir(local)):
        for entry in entries:
            _add(archive, os.path.join(local, entry), f"{name}/{entry}")
    elif name != ".":
        archive.add(local, arcname=f"{name}/.")  # with the dot, tar fails on a file instead of replacing it


async def _send_archive(channels: streams.Channels, local: str, name: str) -> None:
    """Send ``local`` as a tar archive until it ends or the peer closes. Raises CliError if a file cannot be read."""
    read_end, write_end = os.pipe()

    def pack() -> OSError | None:
        try:
            with (
                open(write_end, "wb") as pipe,
                tarfile.open(fileobj=pipe, mode="w|", format=tarfile.GNU_FORMAT) as archive,
            ):
                _add(archive, local, name)
        except OSError as error:
            return error
        return None

    loop = asyncio.get_running_loop()
    reader = asyncio.StreamReader()
    source = open(read_end, "rb")  # noqa: SIM115 (the transport closes it)
    transport, _ = await loop.connect_read_pipe(lambda: asyncio.StreamReaderProtocol(reader), source)
    packing = loop.run_in_executor(None, pack)
    try:
        while data := await reader.read(_CHUNK):
            await channels.send(streams.STDIN, data)
        error = await packing
    except OSError:
        return  # the remote tar has ended, and its output says why
    finally:
        transport.close()  # which ends the thread, too
    with contextlib.suppress(OSError):
        await channels.finish(streams.STDIN)
    if error:
        raise CliError(f"open {error.filename or local}: {str(error.strerror or error).lower()}")


async def _run(session: Session, path: str, container: str, command: list[str]) -> int:
    """Run a command in the container. Return 0 if it succeeded, else 1."""
    async with streams.connect(session.client, path, _params(container, command, stdin=False), PROTOCOLS) as channels:
        outcome = b"".join([data async for channel, data in channels.received() if channel == streams.OUTCOME])
    return 0 if b'"Success"' in outcome else 1


async def _wait_for_exit(channels: streams.Channels, out: IO[bytes] | None) -> int:
    """Write the remote command's stdout to ``out`` and its stderr to ours until it ends. Return its exit code."""
    outcome = b""
    async for channel, data in channels.received():
        if channel == streams.STDOUT and out is not None:
            out.write(data)
        elif channel == streams.STDERR:
            sys.stderr.buffer.write(data)
        elif channel == streams.OUTCOME:
            outcome += data
    return exit_code(parse_outcome(outcome))


async def _download(session: Session, path: str, container: str, remote: str, local: str, *, keep: bool) -> int:
    """Copy a path out of the container, through a temporary archive. Return tar's exit code."""
    command = ["tar", "cf", "-", remote]
    with tempfile.TemporaryFile() as file:
        async with streams.connect(
            session.client, path, _params(container, command, stdin=False), PROTOCOLS
        ) as channels:
            code = await _wait_for_exit(channels, file)
        if code:
            return code
        file.seek(0)
        try:
            with tarfile.open(fileobj=file, mode="r:") as archive:
                # tar shortens a path with "..", so only its first entry tells the source's name in the archive.
                if source := archive.next():
                    goes_inside = os.path.isdir(local) and not source.isdir()
                    target = Path(local, _last_name(remote)) if goes_inside else Path(local)
                    unpack(archive, source.name, target, keep=keep)
        except tarfile.TarError as error:
            raise CliError(f"cannot read the archive that tar sent from the container: {error}") from None
    return 0


def unpack(archive: tarfile.TarFile, remote: str, target: Path, *, keep: bool) -> None:
    """Extract the archive's ``remote`` path to ``target``.

    The archive is untrusted. As in kubectl, entries outside ``target`` are skipped, and so are symlinks, which could
    redirect a later entry. A hard link becomes a copy. With ``keep``, a new file gets its mode from the archive.
    """
    base = PurePosixPath(os.path.normpath(remote.lstrip("/")))
    files: dict[str, tarfile.TarInfo] = {}
    for member in archive:
        name = PurePosixPath(os.path.normpath(member.name.lstrip("/")))
        if not name.is_relative_to(base) or ".." in name.relative_to(base).parts:
            print(f"warning: file {member.name!r} is outside target destination, skipping", file=sys.stderr)
            continue
        destination = target / name.relative_to(base)
        if member.isdir():
            destination.mkdir(parents=True, exist_ok=True)
        elif member.isfile() or (member.islnk() and member.linkname in files):
            original = files[member.linkname] if member.islnk() else member
            files[member.name] = original
            destination.parent.mkdir(parents=True, exist_ok=True)
            content = archive.extractfile(original)
            assert content is not None
            is_new = not destination.exists()
            with open(destination, "wb") as file:
                while chunk := content.read(_CHUNK):
                    file.write(chunk)
            if keep and is_new:
                destination.chmod(member.mode & 0o777)
        else:
            print(f"warning: skipping symlink: {str(destination)!r} -> {member.linkname!r}", file=sys.stderr)

"""Downloads one wheel from pip's index (PEP 503).

pip would first have to be unpacked and compiled, and takes longer for uv's wheel than uv takes for all the others.
"""

import base64
import contextlib
import gzip
import hashlib
import html
import http.client
import netrc
import os
import re
import ssl
import sys
import urllib.request
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from urllib.parse import unquote, urldefrag, urljoin, urlsplit

from minik8s.installer import InstallError
from minik8s.installer.pipconfig import PipConfig
from minik8s.util.optional import Platform

_ANCHOR = re.compile(r"""<a\s[^>]*?href=["']([^"']+)["'][^>]*>""", re.IGNORECASE)
_MACOS_BUNDLE = "/etc/ssl/cert.pem"
#: Final releases for any Python 3 only.
_WHEEL = re.compile(r"[\w.]+-(\d+(?:\.\d+)*)-py3-none-([\w.]+)\.whl(?:[?#]|$)")


def download(config: PipConfig, project: str, versions: tuple[str, str], target: Path) -> None:
    """Write the project's newest wheel for this machine to ``target``. Raises InstallError.

    ``versions`` has the lowest version that will do, and the first that will not.
    """
    parts = urlsplit(config.index_url)
    page = parts._replace(netloc=parts.netloc.rpartition("@")[2], path=f"{parts.path.rstrip('/')}/{project}/").geturl()
    try:
        with _get(config, page) as response:
            content = response.read()
            if response.headers.get("Content-Encoding") == "gzip":
                content = gzip.decompress(content)
            link = newest(content.decode(errors="replace"), versions, Platform.current())
            url, fragment = urldefrag(urljoin(response.url, link))
        if not link:
            raise ValueError("it has no wheel for this machine")
        algorithm, _, expected = fragment.partition("=")
        digest = hashlib.new(algorithm if expected else "sha256")
        with _get(config, url, "identity") as response, target.open("wb") as file:
            while chunk := response.read(1 << 20):
                digest.update(chunk)
                file.write(chunk)
        if expected and digest.hexdigest() != expected:
            raise ValueError(f"the wheel's {algorithm} is not the one that the index gives")
    except (OSError, EOFError, ValueError, http.client.HTTPException) as error:
        raise InstallError(f"cannot download {project} from {page}: {error}") from None


def newest(page: str, versions: tuple[str, str], platform: Platform) -> str:
    """Return the link to the newest suitable wheel on a project's page, or an empty string."""
    lowest, limit = map(_numbers, versions)
    links = {}
    for anchor in _ANCHOR.finditer(page):
        wheel = _WHEEL.match(anchor[1].rpartition("/")[2])
        if wheel and "data-yanked" not in anchor[0] and any(_fits(tag, platform) for tag in wheel[2].split(".")):
            links[_numbers(wheel[1])] = anchor[1]
    suitable = [version for version in links if lowest <= version < limit]
    return html.unescape(links[max(suitable)]) if suitable else ""


def _numbers(version: str) -> tuple[int, ...]:
    return tuple(map(int, version.split(".")))


def _fits(tag: str, platform: Platform) -> bool:
    """Return whether a wheel's platform tag suits this machine."""
    if not tag.endswith(platform.machine):
        return tag == "any"
    if sys.platform == "darwin":
        return tag.startswith("macosx_")
    if glibc := re.match(r"manylinux_(\d+)_(\d+)_", tag):
        return (int(glibc[1]), int(glibc[2])) <= platform.glibc
    return tag.startswith("musllinux") and platform.glibc == (0, 0)


@contextlib.contextmanager
def _get(config: PipConfig, url: str, encoding: str = "gzip") -> Iterator[Any]:
    parts = urlsplit(url)
    if parts.scheme not in ("http", "https"):
        raise ValueError(f"only pip reads {parts.scheme or 'file'} URLs")
    proxies = dict.fromkeys(("http", "https"), config.proxy) if config.proxy else None
    opener = urllib.request.build_opener(
        urllib.request.ProxyHandler(proxies), urllib.request.HTTPSHandler(context=_tls(config, url))
    )
    request = urllib.request.Request(url, headers={"Accept": "text/html, */*;q=0.1", "Accept-Encoding": encoding})
    if credentials := _credentials(config, url):
        request.add_unredirected_header("Authorization", f"Basic {base64.b64encode(credentials.encode()).decode()}")
    with opener.open(request, timeout=config.timeout) as response:
        yield response


def _tls(config: PipConfig, url: str) -> ssl.SSLContext:
    """Return a context that verifies the server, unless the user has told pip to trust that host."""
    parts = urlsplit(url)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    if {parts.hostname, parts.netloc} & set(config.words("trusted-host")):
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
    elif config.ca_bundle is None:
        context.load_default_certs()
        if sys.platform == "darwin" and os.path.exists(_MACOS_BUNDLE):  # python.org's Python comes without any CA
            context.load_verify_locations(_MACOS_BUNDLE)
    elif Path(config.ca_bundle).is_dir():
        context.load_verify_locations(capath=config.ca_bundle)
    else:
        context.load_verify_locations(config.ca_bundle)
    return context


def _credentials(config: PipConfig, url: str) -> str:
    """Return ``user:password`` for this URL's host: those in the index's URL, else in ``~/.netrc``."""
    index = urlsplit(config.index_url)
    parts = urlsplit(url)
    if index.username and (index.scheme, index.hostname, index.port) == (parts.scheme, parts.hostname, parts.port):
        return f"{unquote(index.username)}:{unquote(index.password or '')}"
    with contextlib.suppress(OSError, netrc.NetrcParseError):
        if entry := netrc.netrc(config.environment.get("NETRC")).authenticators(parts.hostname or ""):
            return f"{entry[0]}:{entry[2]}"
    return ""

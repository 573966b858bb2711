"""Makes uv follow pip's settings, and downloads the wheels that uv cannot, such as its own."""

import base64
import configparser
import contextlib
import hashlib
import html
import io
import netrc
import os
import platform
import re
import ssl
import sys
import urllib.request
from http.client import HTTPException
from pathlib import Path
from urllib.parse import unquote, urljoin, urlsplit

_PYPI = "https://pypi.org/simple"


def pip_settings(venv: Path) -> dict[str, str]:
    """Return the options of ``pip install`` in ``venv``, from the places that pip's "Configuration" page lists."""
    explicit = os.getenv("PIP_CONFIG_FILE", "")
    system = [*(os.getenv("XDG_CONFIG_DIRS") or "/etc/xdg").split(":"), "/Library/Application Support"]
    users = ["~/.pip", f"{os.getenv('XDG_CONFIG_HOME') or '~/.config'}/pip", "~/Library/Application Support/pip"]
    folders = [*(f"{folder}/pip" for folder in system), "/etc", *([] if os.path.exists(explicit) else users), venv]
    files = [*(os.path.expanduser(f"{folder}/pip.conf") for folder in folders), explicit]
    parser = configparser.RawConfigParser()
    parser.read([] if explicit == os.devnull else files)
    items = [item for section in ("global", "install") if section in parser for item in parser.items(section)]
    items += [(name.removeprefix("PIP_"), value) for name, value in os.environ.items() if name.startswith("PIP_")]
    return {re.sub("^(--)?(default-)?", "", name.lower().replace("_", "-")): value for name, value in items if value}


class Index:
    """pip's sources of packages. Creating it puts pip's settings into the variables that uv and urllib read."""

    def __init__(self, venv: Path) -> None:
        get = pip_settings(venv).get
        self.is_off = get("no-index", "").lower() in ("1", "true", "yes", "on", "y", "t")
        self._indexes = [] if self.is_off else _urls(f"{get('index-url', _PYPI)} {get('extra-index-url', '')}")
        self._folders = _urls(get("find-links", ""))
        system = ssl.get_default_verify_paths().cafile or "/etc/ssl/cert.pem" * (sys.platform == "darwin")
        ca = os.path.expanduser(get("cert") or os.getenv("REQUESTS_CA_BUNDLE") or os.getenv("CURL_CA_BUNDLE") or system)
        variables = {
            # Among equal versions uv takes an extra index's, and pip the first's. piwheels' builds have other hashes.
            "UV_INDEX_URL": "" if self._indexes == [_PYPI] else "".join(self._indexes[-1:]),
            "UV_EXTRA_INDEX_URL": " ".join(self._indexes[:-1]),
            "UV_INDEX_STRATEGY": "unsafe-best-match" if self._indexes[1:] else "",
            "UV_FIND_LINKS": ",".join(self._folders),
            "UV_CONSTRAINT": " ".join(get("constraint", "").split()),
            "UV_INSECURE_HOST": " ".join(get("trusted-host", "").split()),
            "UV_NO_CACHE": "1" if get("no-cache-dir") else "",
            "UV_HTTP_TIMEOUT": get("timeout") and str(max(30, round(float(get("timeout", 0))))),
            "SSL_CERT_DIR" if os.path.isdir(ca) else "SSL_CERT_FILE": ca,
            "SSL_CLIENT_CERT": os.path.expanduser(get("client-cert", "")),
        }
        proxy = re.sub(r"^(?!\w+://|$)", "http://", get("proxy", ""))
        variables |= dict.fromkeys(("HTTP_PROXY", "HTTPS_PROXY", "http_proxy", "https_proxy"), proxy)
        os.environ.update({name: value for name, value in variables.items() if value})

    def download(self, pin: str) -> io.BytesIO:
        """Return this machine's wheel for a line of the lock file. Raises LookupError if no source has that file."""
        name, version = pin.split()[0].split("==")
        system = "macosx" if sys.platform == "darwin" else {"glibc": "manylinux"}.get(platform.libc_ver()[0], "musl")
        wheel = rf"/{name.replace('-', '_')}-{version}-py3-none-(any|[\w.]*{system}[\w.]*_{platform.machine()})\.whl"
        problem = "there is no wheel for this machine"
        for place in [*self._folders, *(f"{index.rstrip('/')}/{name}/" for index in self._indexes)]:
            try:
                for link in sorted(link for link in _links(place) if re.search(wheel, link)):
                    content, _ = _get(link, place)
                    if f"--hash=sha256:{hashlib.sha256(content).hexdigest()}" in pin.split():
                        return io.BytesIO(content)
                    problem = "its wheel has another hash than dependencies.lock gives"
            except (OSError, HTTPException) as error:
                problem = f"{re.sub('//[^/]*@', '//', place)}: {error}"
        raise LookupError(f"cannot download {name}=={version}: {problem}")


def _urls(places: str) -> list[str]:
    """Return a setting's places as URLs, without local ones that do not exist: pip passes over those."""
    paths = {place: Path(unquote(re.sub("^file:(//)?", "", place))).expanduser().absolute() for place in places.split()}
    return [path.as_uri() if path.exists() else url for url, path in paths.items() if path.exists() or _is_remote(url)]


def _is_remote(url: str) -> bool:
    return url.startswith(("http://", "https://"))


def _links(place: str) -> list[str]:
    folder = Path(unquote(urlsplit(place).path))
    if not _is_remote(place) and folder.is_dir():
        pages = [link for page in folder.glob("index.html") for link in _links(page.as_uri())]
        return [*pages, *(file.as_uri() for file in folder.iterdir())]
    page, url = _get(place, place)
    return [urljoin(url, html.unescape(link)) for link in re.findall(r"""href=["']([^"'#]+)""", page.decode("latin-1"))]


def _get(url: str, place: str) -> tuple[bytes, str]:
    """Return the content and the final URL. A password in the URL ``place`` is sent only to that server."""
    url = re.sub("^(https?://)[^/]*@", r"\1", url)
    target = urlsplit(url)
    source = urlsplit(place)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_default_certs()
    if certificate := os.getenv("SSL_CLIENT_CERT"):
        context.load_cert_chain(certificate)
    if {target.hostname, target.netloc} & set(os.getenv("UV_INSECURE_HOST", "").split()):
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
    login = ""
    with contextlib.suppress(OSError, netrc.NetrcParseError):
        login = ":".join((netrc.netrc(os.getenv("NETRC")).authenticators(target.hostname or "") or ())[::2])
    if source.username and (source.scheme, source.netloc.rpartition("@")[2]) == target[:2]:
        login = unquote(f"{source.username}:{source.password or ''}")
    request = urllib.request.Request(url, headers={"Accept": "text/html, */*;q=0.1"})
    if login:
        request.add_unredirected_header("Authorization", f"Basic {base64.b64encode(login.encode()).decode()}")
    with urllib.request.urlopen(request, timeout=int(os.getenv("UV_HTTP_TIMEOUT", 30)), context=context) as response:
        return response.read(), response.url

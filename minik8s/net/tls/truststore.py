"""The machine's trusted certificate authorities, found as Go's ``crypto/x509`` finds them on Linux.

Neither httpx's default (certifi) nor OpenSSL's (a path inside a conda or uv Python) sees a company CA that
``update-ca-certificates`` installed.
"""

import contextlib
import os
import ssl
from pathlib import Path

from minik8s.net.x509.verify import Pool

#: The first that exists is used; ``SSL_CERT_FILE`` replaces the list.
BUNDLES = (
    "/etc/ssl/certs/ca-certificates.crt",  # Debian, Ubuntu, Arch
    "/etc/pki/tls/certs/ca-bundle.crt",  # Fedora, RHEL
    "/etc/ssl/ca-bundle.pem",  # openSUSE
    "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
    "/etc/ssl/cert.pem",  # Alpine
)
#: Folders of certificates with OpenSSL's hashed names; ``SSL_CERT_DIR`` replaces the list.
FOLDERS = ("/etc/ssl/certs", "/etc/pki/tls/certs")


def client_context() -> ssl.SSLContext:
    """Return a new verifying context that trusts the system's CAs. Raises OSError for an unusable ``SSL_CERT_FILE``."""
    # Not create_default_context(): from Python 3.13 on it rejects CAs without a key usage, which many TLS proxies have.
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    bundle = _bundle()
    try:
        context.load_verify_locations(cafile=bundle)
    except OSError as error:
        raise _unusable(bundle, error) from None
    for folder in _folders():
        context.load_verify_locations(capath=folder)
    return context


def roots() -> Pool:
    """Read the system's CAs, for ``servercerts``. Raises OSError for an unusable ``SSL_CERT_FILE``."""
    bundle = _bundle()
    texts = []
    for folder in _folders():
        for file in Path(folder).iterdir():
            with contextlib.suppress(OSError):  # a folder, or a dangling link
                texts.append(file.read_bytes())
    try:
        return Pool.from_pem(b"\n".join({Path(bundle).read_bytes(), *texts}))
    except (OSError, ValueError) as error:
        raise _unusable(bundle, error) from None


def _bundle() -> str:
    installed = (path for path in BUNDLES if os.path.isfile(path) and os.path.getsize(path))
    bundle = os.environ.get("SSL_CERT_FILE") or next(installed, None)
    if bundle is None:  # ca-certificates is not installed
        import certifi  # noqa: PLC0415

        return certifi.where()
    return bundle


def _folders() -> list[str]:
    override = os.environ.get("SSL_CERT_DIR")
    return [folder for folder in (override.split(":") if override else FOLDERS) if os.path.isdir(folder)]


def _unusable(bundle: str, error: Exception) -> OSError:
    source = f"SSL_CERT_FILE={bundle}" if os.environ.get("SSL_CERT_FILE") else bundle
    return OSError(f"cannot load CA certificates from {source}: {error}")

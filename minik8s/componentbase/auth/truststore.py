"""The machine's trusted certificate authorities, found as Go's ``crypto/x509`` finds them on Linux.

Neither httpx's default (certifi) nor OpenSSL's (a path inside a conda or uv Python) sees a company CA that
``update-ca-certificates`` installed.
"""

import os
import ssl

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
    override = os.environ.get("SSL_CERT_FILE")
    bundle = override or next((path for path in BUNDLES if os.path.isfile(path) and os.path.getsize(path)), None)
    if bundle is None:  # ca-certificates is not installed
        import certifi

        bundle = certifi.where()
    try:
        context.load_verify_locations(cafile=bundle)
    except OSError as error:
        source = f"SSL_CERT_FILE={bundle}" if override else bundle
        raise OSError(f"cannot load CA certificates from {source}: {error}") from None
    folders = os.environ.get("SSL_CERT_DIR")
    for folder in folders.split(":") if folders else FOLDERS:
        if os.path.isdir(folder):
            context.load_verify_locations(capath=folder)
    return context

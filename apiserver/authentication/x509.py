"""Maps a valid client certificate to a user: the common name is the user, the organizations are the groups."""

import hashlib
from typing import Any

from minik8s.apiserver.authentication.user import AUTHENTICATED_GROUP, User
from minik8s.net.tls import clientcerts, peercerts
from minik8s.net.x509.certificate import ORGANIZATION, CertificateError
from minik8s.net.x509.verify import Chain

_CREDENTIAL = "authentication.kubernetes.io/credential-id"
_UID = "1.3.6.1.4.1.57683.2"


class CertificateUser(User):
    """The user of a client certificate. It expires at the Unix time ``not_after``, and its chain at ``valid_until``."""

    __slots__ = ("not_after", "valid_until")
    not_after: float
    valid_until: float


def user_of(tls: Any) -> User | None:
    """Return the user of an ``ssl.SSLObject``'s client certificate; None if there is no certificate or common name.

    Raises CertificateError for an invalid certificate.
    """
    chain = clientcerts.verified(tls)
    if chain is None or not chain[0].common_name:
        return None
    leaf = chain[0]
    uids = leaf.subject_values(_UID)
    if len(uids) > 1 or "" in uids:
        raise CertificateError(f"expected 1 UID that is not empty, but found {uids}")
    groups = [*leaf.subject_values(ORGANIZATION), AUTHENTICATED_GROUP]
    extra = {_CREDENTIAL: [f"X509SHA256={hashlib.sha256(leaf.raw).hexdigest()}"]}
    user = CertificateUser(leaf.common_name, groups, "".join(uids), extra)
    user.not_after = leaf.not_after
    user.valid_until = expiry_of(chain)
    return user


def expiry_of(chain: Chain) -> float:
    """Return the Unix time at which the first certificate of a chain expires."""
    return min(certificate.not_after for certificate in chain)


def check_expiry(valid_until: float) -> None:
    """Raise CertificateError if a chain has expired since its connection was opened."""
    if peercerts.now() > valid_until:
        raise CertificateError("certificate has expired or is not yet valid")

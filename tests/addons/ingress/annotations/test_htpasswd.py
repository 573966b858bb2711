"""Passwords in nginx's formats. The hashes are from ``openssl passwd`` and libxcrypt."""

import pytest

from minik8s.addons.ingress.annotations.htpasswd import Passwords
from tests.addons.ingress.annotations.site import APR1, basic, secret

BCRYPT = "$2y$04$aaaaaaaaaaaaaaaaaaaaaexvjmDXZWufZ/0bczk.mMI37N0qwMV6O"


async def admits(passwords: Passwords, header: str) -> bool:
    verdict = passwords.check(header.encode())
    return verdict if isinstance(verdict, bool) else await verdict()


@pytest.mark.parametrize(
    ("hashed", "password"),
    [
        (APR1, "secret"),
        ("$apr1$x$VwhUiwKymiVGbRUE72dil0", "a much longer pass:word than sixteen"),
        (BCRYPT, "secret"),
        ("$1$abcdefgh$cHJi5PXp/ki/ktXzqlk6I1", "secret"),
        ("$5$abcdefgh$gruCpC7VkOTspMQTTSAR8mtlO9Upms.fwqE5y16JVM.", "secret"),
        ("$6$ab$2lDVylRMp48hlYZZFOCx/xnhJEsGPynJ17rt2um9Gb8wX6ygI4uDxg3Bg43pp/Hv397hwWfT8mciHws9eE4sR/", "secret"),
        ("abNANd1rDfiNc", "secret"),
        ("{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ=", "secret"),
        ("{SSHA}gVK8WC9YyFT1gMsQHTGCgT3sSv5zYWx0", "secret"),
        ("{PLAIN}secret", "secret"),
    ],
)
async def test_only_the_right_password_is_admitted(hashed: str, password: str) -> None:
    file = Passwords(secret(auth=f"# users\n\njane:{hashed}:a comment\r\n"), as_map=False)
    for passwords in (file, Passwords(secret(jane=hashed + "\n"), as_map=True)):
        assert await admits(passwords, basic(f"jane:{password}"))
        assert passwords.check(basic(f"jane:{password}").encode()) is True  # remembered
        for wrong in ("jane:", "jane", f"jane:{password}\0", f"jane:{hashed}", f"joe:{password}"):
            assert not await admits(passwords, basic(wrong))


@pytest.mark.parametrize(
    "header", ["", "Basic", "Basic !", "Basic a", "Basic é", basic("jane:secret").replace("Basic", "Bearer")]
)
async def test_malformed_header_is_not_admitted(header: str) -> None:
    assert not await admits(Passwords(secret(auth=f"jane:{APR1}"), as_map=False), header)


@pytest.mark.parametrize("hashed", ["secret", "", BCRYPT.replace("$04$", "$31$")])
async def test_unhashed_or_too_costly_password_is_reported_and_admits_nobody(hashed: str) -> None:
    passwords = Passwords(secret(auth=f"jane:{hashed}\njoe:{APR1}"), as_map=False)
    assert passwords.problem.startswith("1 of its 2 passwords")
    assert not await admits(passwords, basic(f"jane:{hashed}"))

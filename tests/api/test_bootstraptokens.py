"""Bootstrap token signatures and expiry."""

import math

from minik8s.api.bootstraptokens import signature, time_left


def test_a_signature_is_the_one_that_kubeadm_expects() -> None:
    made = signature("", "joshua", "my voice is my passcode")
    assert made == "eyJhbGciOiJIUzI1NiIsImtpZCI6Impvc2h1YSJ9..7Ui1ALizW4jXphVUB7xUqC9vLYLL9RZeOFfVLoB7Tgk"
    assert signature("{}", "joshua", "my voice is my passcode") != made


def test_missing_expiration_never_expires_and_invalid_one_is_expired() -> None:
    assert time_left("", 0.0) == math.inf
    assert time_left("1970-01-01T00:01:00Z", 20.0) == 40.0
    assert time_left("1970-01-01T00:01:00Z", 60.0) == 0.0
    assert time_left("tomorrow", 0.0) == 0.0

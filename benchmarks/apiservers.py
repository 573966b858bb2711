"""The API servers that benchmarks run beside ours: upstream's, and that of another checkout."""

import subprocess
from pathlib import Path

from tests.apiserver.harness import ApiServer, Pki, Store


class KubeApiServer(ApiServer):
    """A real kube-apiserver with the same certificates and tokens as ours."""

    start_seconds = 120.0

    def command(self) -> list[str | Path]:
        # It reads a public key from an EC private key only in the traditional format, which ours is not in.
        key = self.pki.signing_key()
        subprocess.run(["openssl", "ec", "-in", key, "-out", key], check=True, capture_output=True)
        required = (
            "--service-account-issuer=https://kubernetes.default.svc", "--service-cluster-ip-range=10.96.0.0/16",
            "--endpoint-reconciler-type=none", "--advertise-address=127.0.0.1",
        )  # fmt: skip
        return ["kube-apiserver", *super().command()[3:], *required]


def _in_checkout(checkout: Path, command: list[str | Path]) -> list[str | Path]:
    return ["env", f"PYTHONPATH={checkout}", checkout / ".venv/bin/python", *command[1:]]


class BaselineStore(Store):
    """The store of another installed checkout."""

    def __init__(self, checkout: Path, folder: Path) -> None:
        super().__init__(folder, "etcd_raft")
        self._checkout = checkout.resolve()

    def program(self) -> list[str | Path]:
        return _in_checkout(self._checkout, super().program())


class BaselineApiServer(ApiServer):
    """The API server of another installed checkout, such as the last release."""

    def __init__(self, checkout: Path, folder: Path, store: Store, pki: Pki, *flags: str) -> None:
        super().__init__(folder, store, pki, *flags)
        self._checkout = checkout.resolve()

    def command(self) -> list[str | Path]:
        return _in_checkout(self._checkout, super().command())

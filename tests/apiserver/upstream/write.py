"""Records the responses of a real kube-apiserver, and shows where ours differ.

python -m tests.apiserver.upstream.write PATH/kube-apiserver      needs etcd on the path
python -m tests.apiserver.upstream.write                          queries only our server
"""

import argparse
import sys
from collections import defaultdict
from pathlib import Path

from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat, load_pem_private_key

from tests.apiserver.harness import ApiServer
from tests.apiserver.upstream import golden
from tests.apiserver.upstream.answers import ask
from tests.apiserver.upstream.questions import Question


class RealApiServer(ApiServer):
    """The real kube-apiserver, started with our server's flags and those that it requires."""

    binary = ""

    def command(self) -> list[str | Path]:
        _, _, _, *flags = super().command()
        key = load_pem_private_key(self.pki.signing_key().read_bytes(), None)
        # It reads elliptic curve keys only in the traditional format.
        old = key.private_bytes(Encoding.PEM, PrivateFormat.TraditionalOpenSSL, NoEncryption())
        self.pki.signing_key().write_bytes(old)
        return [
            self.binary,
            *flags,
            "--allow-privileged",
            "--service-account-issuer=https://kubernetes.default.svc.cluster.local",
        ]


def show(wrong: list[tuple[Question, str, str]]) -> None:
    """Print the differences, starting with those that many kinds share."""
    groups = defaultdict(list)
    for question, wanted, got in wrong:
        groups[golden.difference(wanted, got)].append(f"{question.about}: {question.name}")
    for text, names in sorted(groups.items(), key=lambda group: -len(group[1])):
        print(f"{len(names)} x  {'; '.join(names[:3])}\n{text}")
    print(f"{len(wrong)} answers differ")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("binary", nargs="?", help="a kube-apiserver")
    given = parser.parse_args()
    if given.binary:
        RealApiServer.binary = str(Path(given.binary).resolve())
        told = ask(golden.all_questions(), RealApiServer, "etcd")
        golden.write({(q.about, q.name): golden.without_names(q.about, answer) for q, answer in told})
        golden.read.cache_clear()
        print(f"{len(told)} answers, {golden.ANSWERS.stat().st_size // 1000} KB in {golden.ANSWERS}")
    wrong = golden.pin(ask(golden.all_questions()))
    show(wrong)
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main())

"""Records a real kube-apiserver's answers to ``cases.yaml``."""

import argparse
import asyncio
import signal
import tempfile
from pathlib import Path

from tests import waiting
from tests.apiserver.authentication import identity_server
from tests.apiserver.authentication.upstream import cases
from tests.apiserver.conftest import http_client
from tests.apiserver.harness import Pki, Process, Store
from tests.apiserver.upstream.write import RealApiServer


async def _ask_about_tokens(server: RealApiServer, identities: identity_server.IdentityServer) -> dict[str, str]:
    async with http_client(server) as client:

        async def knows_all_issuers() -> bool:
            tokens = [cases.token(identities, issuer) for issuer in cases.CASES["issuers"]]
            return "refused" not in [await cases.review(client, token) for token in tokens]

        await waiting.eventually_async(knows_all_issuers, "OIDC discovery", 30)
    return await cases.ask(server, identities)


def _try_to_start(server: RealApiServer) -> str:
    process = Process("attempt", server.command(), server.folder)
    try:
        waiting.eventually(
            lambda: process.popen.poll() is not None or "Serving securely" in process.log.read_text(), "a verdict", 120
        )
        if process.popen.poll() is None:
            return "accepted"
        print(process.log.read_text().rpartition("err=")[2].strip())
        return "refused"
    finally:
        process.stop(signal.SIGKILL)
        process.log.unlink()


def _record(folder: Path) -> dict[str, str]:
    pki = Pki(folder / "pki")
    store = Store(folder / "store")
    file = folder / "authentication.yaml"
    flags = (f"--authentication-config={file}", "--authorization-mode=RBAC", "--advertise-address=192.0.2.1")
    server = RealApiServer(folder, store, pki, *flags)
    with identity_server.running(pki, cases.CASES["issuers"]) as identities:
        file.write_text(cases.configuration(identities, pki))
        try:
            store.start()
            server.start()
            answers = asyncio.run(_ask_about_tokens(server, identities))
            server.stop()
            for name, text in cases.files(identities.url):
                print(name, flush=True)
                file.write_text(text)
                answers[name] = _try_to_start(server)
        finally:
            server.stop()
            store.stop()
    return answers


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path, help="a kube-apiserver")
    RealApiServer.binary = str(parser.parse_args().binary.resolve())
    with tempfile.TemporaryDirectory() as scratch:
        cases.ANSWERS.write_text("".join(f"{name}\t{answer}\n" for name, answer in _record(Path(scratch)).items()))

"""Records a real kube-apiserver's verdicts on the chains, or shows where ours differ from the recorded ones."""

import argparse
import asyncio
import json
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path

from tests import waiting
from tests.apiserver.conftest import http_client
from tests.apiserver.harness import ApiServer, Pki, Store
from tests.apiserver.upstream.write import RealApiServer
from tests.net.x509 import chains, uses
from tests.net.x509.uses import Peer, Verdicts

#: So many chains are also tried for conversion, APIServices and OIDC. Upstream allows 64 OIDC providers.
_SAMPLE = 48
_BATCH = 40


def _oidc_flag(peers: Sequence[Peer], folder: Path) -> str:
    """Return the flag that makes each peer an OIDC provider, which the real server then calls by itself."""
    mappings = {"username": {"claim": "sub", "prefix": ""}}
    issuers = [
        {"url": f"https://127.0.0.1:{peer.port}/oidc", "audiences": ["a"], "certificateAuthority": peer.chain.bundle}
        for peer in peers
    ]
    document = {
        "apiVersion": "apiserver.config.k8s.io/v1",
        "kind": "AuthenticationConfiguration",
        "jwt": [{"issuer": issuer, "claimMappings": mappings} for issuer in issuers],
    }
    (folder / "authentication.json").write_text(json.dumps(document))
    return f"--authentication-config={folder / 'authentication.json'}"


async def _ask(kind: type[ApiServer], folder: Path, store: Store) -> Verdicts:
    generated = [chains.generate(description) for description in chains.descriptions()]
    verdicts: Verdicts = {chain.description: {} for chain in generated}
    async with uses.serving(generated, folder) as peers:
        loadable = [peer for peer in peers if uses.is_loadable(peer.chain)]
        sample = [*loadable[:20], *loadable[20::10]][:_SAMPLE]
        flags = ["--authorization-mode=RBAC", *uses.client_flags(generated, folder)]
        flags += [_oidc_flag(sample, folder), "--advertise-address=192.0.2.1"] if kind is RealApiServer else []
        server = kind(folder, store, Pki(folder / "pki"), *flags)
        try:
            await asyncio.to_thread(server.start)
            print(f"trying {len(peers)} chains as client and webhook", flush=True)
            for peer in loadable:
                verdicts[peer.chain.description] |= await uses.as_client(server.url, peer)
            async with http_client(server) as client:
                caller = uses.Caller(client)
                await caller.prepare()
                for batch in (peers[start : start + _BATCH] for start in range(0, len(peers), _BATCH)):
                    for peer, verdict in zip(batch, await caller.webhooks(batch), strict=True):
                        verdicts[peer.chain.description]["webhook"] = verdict
                for use, ask in (("apiservice", caller.apiservice), ("conversion", caller.conversion)):
                    print(f"trying {len(sample)} chains as {use}", flush=True)
                    for peer in sample:
                        verdicts[peer.chain.description][use] = await ask(peer)
            if kind is RealApiServer:
                await waiting.eventually_async(lambda: sample[0].verdict("/oidc") == "called", "OIDC discovery")
                for peer in sample:
                    verdicts[peer.chain.description]["oidc"] = peer.verdict("/oidc")
        finally:
            await asyncio.to_thread(server.stop)
    return verdicts


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", nargs="?", help="a kube-apiserver")
    binary = parser.parse_args().binary
    RealApiServer.binary = str(Path(binary or "").resolve())
    with tempfile.TemporaryDirectory() as name:
        store = Store(Path(name, "store"), "etcd" if binary else "etcd_raft")
        store.start()
        try:
            verdicts = asyncio.run(_ask(RealApiServer if binary else ApiServer, Path(name), store))
        finally:
            store.stop()
    if binary:
        rows = [[description, *(seen.get(use, "-") for use in uses.USES)] for description, seen in verdicts.items()]
        uses.VERDICTS.write_text("".join("\t".join(row) + "\n" for row in [["# chain", *uses.USES], *rows]))
    recorded = uses.recorded()
    compared = [(description, use, seen) for description, row in verdicts.items() for use, seen in row.items()]
    wrong = [(chain, use, seen) for chain, use, seen in compared if not uses.agrees(chain, recorded[chain], use, seen)]
    for description, use, seen in wrong:
        print(f"{description}: as {use}, {seen} instead of {recorded[description][use]}")
    print(f"{len(wrong)} of {len(compared)} verdicts on {len(verdicts)} chains differ")
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main())

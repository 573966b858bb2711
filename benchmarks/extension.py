"""Measures how soon a new CRD is usable, and the API server's cost for many CRDs.

    python -m benchmarks.extension [--definitions 200] [--fields 200] [--store etcd_raft]

A real kube-apiserver 1.20.2 with etcd 3.4 on two such cores took 1.3 s from the POST of its first CRD to the first
custom resource, then 0.05 to 0.16 s; 200 CRDs of 200 fields took 11 s and 1,250 MiB. CPU time is the API server's
alone.
"""

import argparse
import asyncio
import os
import ssl
import tempfile
import time
from pathlib import Path
from typing import Any

import httpx

from tests.apiserver.harness import TOKEN, ApiServer, Pki, Store

DEFINITIONS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
GROUPS = 20
WRITES = 400
RULES = 20


def definition(number: int, fields: int, rules: int = 0) -> dict[str, Any]:
    properties = {
        f"f{i}": {"type": "string", "description": f"Field {i}, with a few words about it."} for i in range(fields)
    }
    validations = [{"rule": f"self.f{i % 10}.size() < {i + 2}"} for i in range(rules)]
    spec = {"type": "object", "properties": properties, "x-kubernetes-validations": validations}
    schema = {"openAPIV3Schema": {"type": "object", "properties": {"spec": spec}}}
    group = f"g{number % GROUPS}.example.com"
    plural = f"things{number}"
    return {
        "metadata": {"name": f"{plural}.{group}"},
        "spec": {
            "group": group,
            "scope": "Namespaced",
            "names": {"plural": plural, "kind": f"Thing{number}"},
            "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema}],
        },
    }


def path(number: int) -> str:
    return f"/apis/g{number % GROUPS}.example.com/v1/namespaces/default/things{number}"


def thing(number: int, name: str) -> dict[str, Any]:
    kind = {"apiVersion": f"g{number % GROUPS}.example.com/v1", "kind": f"Thing{number}"}
    return {**kind, "metadata": {"name": name}, "spec": {f"f{i}": "x" for i in range(10)}}


class Cost:
    """Measures elapsed time and the API server's CPU time and memory, starting at construction."""

    def __init__(self, server: ApiServer) -> None:
        assert server.process is not None, "the server runs"
        self._proc = Path("/proc") / str(server.process.popen.pid)
        self._before = self._read()

    def _read(self) -> tuple[float, float, float]:
        ticks = sum(map(int, (self._proc / "stat").read_text().rpartition(")")[2].split()[11:13]))
        pages = int((self._proc / "statm").read_text().split()[1])
        return time.perf_counter(), ticks / os.sysconf("SC_CLK_TCK"), pages * os.sysconf("SC_PAGE_SIZE") / 2**20

    def __str__(self) -> str:
        seconds, cpu, memory = (now - before for now, before in zip(self._read(), self._before, strict=True))
        return f"{seconds:6.2f} s, {cpu:5.2f} s of CPU, {memory:4.0f} MiB more"


async def first_use(client: httpx.AsyncClient, number: int, fields: int, rules: int = 0) -> float:
    """Return the seconds from the POST of a CRD until the first custom resource is accepted."""
    began = time.perf_counter()
    (await client.post(DEFINITIONS, json=definition(number, fields, rules))).raise_for_status()
    while (await client.post(path(number), json=thing(number, "first"))).status_code != 201:
        await asyncio.sleep(0.001)
    return time.perf_counter() - began


async def run(server: ApiServer, count: int, fields: int) -> None:
    context = ssl.create_default_context(cafile=str(server.pki.ca))
    headers = {"authorization": f"Bearer {TOKEN}"}
    async with httpx.AsyncClient(base_url=server.url, verify=context, headers=headers, timeout=60) as client:
        for number, label in enumerate(("first", "second", "third"), 10_000):
            print(f"{label} kind used after {await first_use(client, number, fields):.3f} s")
        cost = Cost(server)
        semaphore = asyncio.Semaphore(8)

        async def define(number: int) -> None:
            async with semaphore:
                (await client.post(DEFINITIONS, json=definition(number, fields))).raise_for_status()

        await asyncio.gather(*map(define, range(count)))
        while (await client.get(path(count - 1))).status_code != 200:
            await asyncio.sleep(0.01)
        print(f"{count} definitions of {fields} fields: {cost}")
        await first_use(client, count, fields, RULES)
        maps = "/api/v1/namespaces/default/configmaps"
        for label, url, build in (
            ("ConfigMaps", maps, lambda name: {"metadata": {"name": name}, "data": {f"f{i}": "x" for i in range(10)}}),
            ("custom resources", path(0), lambda name: thing(0, name)),
            (f"custom resources with {RULES} rules", path(count), lambda name: thing(count, name)),
        ):
            cost = Cost(server)
            for number in range(WRITES):
                (await client.post(url, json=build(f"n{number}"))).raise_for_status()
            print(f"{WRITES} {label}: {cost}")


def main() -> None:
    parser = argparse.ArgumentParser(description="Measure what custom kinds cost.")
    parser.add_argument("--definitions", type=int, default=200)
    parser.add_argument("--fields", type=int, default=200)
    parser.add_argument("--store", choices=("etcd", "etcd_raft"), default="etcd_raft")
    flags = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder:
        store = Store(Path(folder) / "store", flags.store)
        server = ApiServer(Path(folder), store, Pki(Path(folder) / "pki"), "--disable-admission-plugins=ServiceAccount")
        try:
            store.start()
            server.start()
            asyncio.run(run(server, flags.definitions, flags.fields))
            server.stop()
            began = time.perf_counter()
            server.start()
            print(f"started with them in {time.perf_counter() - began:.2f} s")
        finally:
            server.stop()
            store.stop()


if __name__ == "__main__":
    main()

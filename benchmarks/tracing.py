"""Measures what tracing costs the API server: CPU time per request and throughput with tracing off and on.

    python -m benchmarks.tracing [--seconds 0.5] [--rounds 21]

``on`` is ``mk8s trace on``: each request passes the tracing filters, and the administrator's writes are sampled up to
the rate limit. ``all`` samples every request, which shows the cost of a sampled one. ``control`` is ``off`` again,
and shows the noise. The states take turns on one server, and each percentage is the median over the rounds of the ratio
to that round's ``off``. CPU time is that of API server and store together.
The load generator is the one of ``benchmarks.api``.
"""

import argparse
import json
import random
import statistics
import tempfile
from pathlib import Path

from benchmarks.api import CONFIG_MAP, Bench, Figures, compile_load_generator, pod
from tests.apiserver.harness import ApiServer, Pki, Store

STATES = {
    "off": {"enabled": False},
    "control": {"enabled": False},
    "on": {"enabled": True},
    "all": {"enabled": True, "samplingRatePerMillion": 1_000_000},
}
PODS = "/api/v1/namespaces/default/pods"
MAPS = "/api/v1/namespaces/default/configmaps"
WORKLOADS = {
    "GET pod": ("GET", f"{PODS}/pod-0"),
    "PATCH ConfigMap": ("PATCH", f"{MAPS}/m{{w}}", '{"data":{"k":"{r}-{i}"}}', "application/merge-patch+json"),
}
IN_FLIGHT = 32


def run_round(bench: Bench, request: tuple[str, ...], seconds: float, number: int) -> dict[str, Figures]:
    """Run one workload in each state, in another order each round."""
    results = {}
    for name in random.Random(number).sample(list(STATES), len(STATES)):
        bench.call("http", 1, 1, 0, "PUT", "/debug/tracing", json.dumps(STATES[name]), "application/json")
        bench.call("http", IN_FLIGHT, 0, 0.25, *request)  # warms up, and lets the last state's spans be written
        figures = bench.call("http", IN_FLIGHT, 0, seconds, *request)
        results[name] = {"cpu": figures["server_us"] + figures["store_us"], "rate": figures["rate"]}
    return results


def report(workload: str, rounds: list[dict[str, Figures]]) -> None:
    """Print each state's medians, and how they compare with tracing off."""
    for state in STATES:
        line = f"{workload:17}{state:8}"
        for figure in ("cpu", "rate"):
            value = statistics.median(by_state[state][figure] for by_state in rounds)
            ratio = statistics.median(by_state[state][figure] / by_state["off"][figure] for by_state in rounds)
            line += f"{value:12.1f}{ratio - 1:+9.1%}"
        print(line, flush=True)


def main() -> None:
    """Start a store and an API server, and measure each workload."""
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("--seconds", type=float, default=0.5, help="length of one run")
    parser.add_argument("--rounds", type=int, default=21, help="runs of each state")
    flags = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="tracing-bench-") as temporary:
        folder = Path(temporary)
        store = Store(folder / "store", "etcd_raft")
        server = ApiServer(folder, store, Pki(folder / "pki"), "--disable-admission-plugins=ServiceAccount")
        try:
            store.start()
            server.start()
            bench = Bench(compile_load_generator(folder), server, flags.seconds)
            bench.fill(PODS, pod("pod-{i}"), 1, 1)
            bench.fill(MAPS, CONFIG_MAP % "m{i}", IN_FLIGHT)
            print(f"{'':25}{'CPU us/op':>12}{'':9}{'requests/s':>12}")
            for workload, request in WORKLOADS.items():
                report(workload, [run_round(bench, request, flags.seconds, n) for n in range(flags.rounds)])
        finally:
            server.stop()
            store.stop()


if __name__ == "__main__":
    main()

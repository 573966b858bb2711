"""Measures the time from a saved file to the new answer of examples/shop, beside ``docker build`` and ``docker run``.

    sudo .venv/bin/python -m benchmarks.edit [--edits 3] [from] [buildah] [docker] [podman]

The base image has 180 MB, and a plain user does everything, in a network namespace of its own. Each row has the median
over the edits. The builder's own time is that of its build command alone, on another edit. Keep the machine quiet.
"""

import argparse
import signal
import time
from collections import defaultdict

from benchmarks import tables
from minik8s.images import layout
from tests.docs.project import BASE, VERSION, Project, project

_BASE_BYTES = 180_000_000
_WAYS = ("from", "buildah", "docker", "podman")
_ENDINGS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
_PACKAGES = f"""
pip install -q -r requirements.txt --target packages --python-version {VERSION} --only-binary=:all:
mk8s image build packages -t shop-base:1 --from {BASE} --to /packages --env PYTHONPATH=/packages \
  --workdir /app --cmd 'python -m uvicorn main:app --host 0.0.0.0'
"""
_DEPLOY = """
mk8s apply -f shop.yaml
mk8s patch service shop -p '{"spec": {"type": "NodePort", "ports": [{"port": 80, "nodePort": 30080}]}}'
mk8s rollout status deployment/shop
"""
#: Without this file, Debian 12's Buildah and Podman use vfs for a plain user, and copy the whole base at each step.
_STORAGE = """
printf '[storage]\\ndriver = "overlay"\\n' >~/.config/containers/storage.conf
"""
_DOCKER_RUN = """
docker build -t alone:1 .
docker rm --force alone
docker run --detach --name alone --publish 127.0.0.1:8000:8000 alone:1
"""


def _edit(user: Project, command: str, port: int = 0) -> float:
    """Save an edit and run ``command``. Return the seconds until ``port`` has the new answer, or else until its end."""
    greeting = f"edit{time.time_ns()}"
    script = f"""sed -i 's/"[a-zA-Z0-9]* from the shop/"{greeting} from the shop/' main.py; date +%s.%N\n"""
    if port:
        poll = f"until curl -s --max-time 1 http://127.0.0.1:{port}/ | grep -q {greeting}; do sleep 0.05; done"
        script += f"({command}) >&2 & timeout 300 sh -c '{poll}'; date +%s.%N >~/ended; wait $!"
    else:
        script += f"({command}) >&2; date +%s.%N >~/ended"
    began = float(user.run(script).split()[0])
    return float((user.home / "ended").read_text()) - began


def measure(way: str, edits: int) -> dict[str, list[float]]:
    times = defaultdict(list)
    with project("" if way == "from" else way, base_size=_BASE_BYTES) as user:
        user.run(_STORAGE)
        build = "mk8s image build . -t shop:1 -f Dockerfile"
        if way == "from":
            user.run(_PACKAGES)
            build = "mk8s image build . -t shop:1 --from shop-base:1 --to /app"
        user.run(build + _DEPLOY)
        how = "--from ..." if way == "from" else "-f Dockerfile"
        row = f"`mk8s image build {how} --restart`" + ("" if way == "from" else f", with {way.title()}")
        for _ in range(edits):
            times[row].append(_edit(user, f"{build} --restart", 30080))
            if way != "from":
                layers = "--layers" if way == "buildah" else ""
                times[f"`{way} build` alone"].append(_edit(user, f"{way} build {layers} -t alone:1 ."))
            if way == "docker":
                times["`docker build` and `docker run`, without a cluster"].append(_edit(user, _DOCKER_RUN, 8000))
        layers = len(list((user.home / ".mk8s/default" / layout.CLUSTER_LAYERS).iterdir()))
        print(f"{way}: the cluster has {layers} layers after {edits} edits")
    return times


def _end(number: int, _frame: object) -> None:
    """Unwind, and so remove the cluster. Neither we nor its ``down`` heed further signals."""
    for each in _ENDINGS:
        signal.signal(each, signal.SIG_IGN)
    raise SystemExit(128 + number)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--edits", type=int, default=3)
    parser.add_argument("ways", nargs="*", default=_WAYS[:3], help=", ".join(_WAYS))
    tables.add_samples_option(parser)
    options = parser.parse_args()
    if unknown := set(options.ways) - set(_WAYS):
        parser.error(f"{unknown.pop()} is none of {', '.join(_WAYS)}")
    for number in _ENDINGS:
        signal.signal(number, _end)
    samples = tables.new_samples()
    for way in options.ways:
        for row, seconds in measure(way, options.edits).items():
            samples[row]["time, s"] = seconds
            print(f"{row}:", *(f"{each:.1f} s" for each in seconds), flush=True)
    print(tables.table(samples))
    tables.save(samples, options.samples)


if __name__ == "__main__":
    main()

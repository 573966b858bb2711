"""Measures how long an image takes to run in a first and a second cluster, beside Docker and ``tar``.

    sudo .venv/bin/python -m benchmarks.images [--runs 3] [--files 18000] [--directory DIR] [--baseline CHECKOUT]
        [--no-root]

The image has four layers with about 500 MB of this machine's files, and docker-registry serves it on loopback. With
more ``--files``, the same files are cut into pieces. ``--directory`` keeps the image and all files. Each time runs from
the command until the container has run. The plain user is ``nobody``, with subordinate ids, and must be able to read
the checkout. It all runs in network and mount namespaces of its own. CPU time is the whole machine's, so keep it quiet.
"""

import argparse
import gzip
import hashlib
import io
import json
import os
import platform
import shutil
import subprocess
import sys
import tarfile
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import httpx

from benchmarks import tables
from benchmarks.startup import ROOT
from benchmarks.startup_pairs import busy_seconds
from minik8s.images.platforms import ARCHITECTURES
from minik8s.util import wait

_REGISTRY = "localhost:5000"
_IMAGE = f"{_REGISTRY}/benchmark:1"
_LAYERS = 4
_FILES = 18_000
_BYTES = 490_000_000
_SLACK_BYTES = 20_000_000
_OCI = "application/vnd.oci.image"
_AS_NOBODY = ["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups"]


def _sources(files: int) -> list[Path]:
    """Choose files below /usr, so that their mean size is that of a real image."""
    chosen: list[Path] = []
    total = 0
    for path in sorted(Path(folder, name) for folder, _, names in os.walk("/usr") for name in names):
        if path.is_symlink() or not path.is_file():
            continue
        size = path.stat().st_size
        surplus = total - len(chosen) * _BYTES // _FILES
        is_too_small = surplus < -_SLACK_BYTES and size < _BYTES // _FILES
        if len(chosen) < min(files, _FILES) and surplus + size < _SLACK_BYTES and not is_too_small:
            chosen.append(path)
            total += size
    return chosen


def _write_layer(target: Path, sources: list[Path], pieces: int) -> None:
    with gzip.open(target, "wb", compresslevel=4) as file, tarfile.open(fileobj=file, mode="w|") as archive:
        archive.add(shutil.which("busybox") or sys.exit("install busybox-static"), "true")
        for directory in sorted({parent for path in sources for parent in path.parents[:-1]}):
            archive.addfile(_entry(archive, directory))
        for path in sources:
            data = path.read_bytes()
            for number in range(pieces):
                piece = data[len(data) * number // pieces : len(data) * (number + 1) // pieces]
                entry = _entry(archive, path)
                entry.name += f".{number}"
                entry.type = tarfile.REGTYPE
                entry.linkname = ""
                entry.size = len(piece)
                archive.addfile(entry, io.BytesIO(piece))


def _entry(archive: tarfile.TarFile, path: Path) -> tarfile.TarInfo:
    entry = archive.gettarinfo(path)
    entry.mtime = int(entry.mtime)  # as Docker writes it; a fraction would need an extended header
    return entry


def make_layers(directory: Path, files: int) -> list[Path]:
    layers = [directory / f"{files}-{number}.tar.gz" for number in range(_LAYERS)]
    if not all(layer.exists() for layer in layers):
        sources = _sources(files)
        for number, layer in enumerate(layers):
            part = sources[len(sources) * number // _LAYERS : len(sources) * (number + 1) // _LAYERS]
            _write_layer(layer.with_suffix(".partial"), part, max(1, files // _FILES))
            layer.with_suffix(".partial").rename(layer)
    return layers


def _push(layers: list[Path]) -> None:
    with httpx.Client(base_url=f"http://{_REGISTRY}/v2/benchmark", trust_env=False, timeout=300) as client:

        def upload(kind: str, data: bytes) -> dict[str, object]:
            digest = "sha256:" + hashlib.sha256(data).hexdigest()
            location = client.post("/blobs/uploads/").headers["location"]
            client.put(f"{location}&digest={digest}", content=data).raise_for_status()
            return {"mediaType": f"{_OCI}.{kind}", "digest": digest, "size": len(data)}

        diff_ids = ["sha256:" + hashlib.sha256(gzip.decompress(layer.read_bytes())).hexdigest() for layer in layers]
        config = {
            "os": "linux",
            "architecture": ARCHITECTURES[platform.machine()],
            "config": {"Cmd": ["/true"]},
            "rootfs": {"type": "layers", "diff_ids": diff_ids},
        }
        manifest = {
            "schemaVersion": 2,
            "config": upload("config.v1+json", json.dumps(config).encode()),
            "layers": [upload("layer.v1.tar+gzip", layer.read_bytes()) for layer in layers],
        }
        headers = {"Content-Type": f"{_OCI}.manifest.v1+json"}
        client.put("/manifests/1", content=json.dumps(manifest), headers=headers).raise_for_status()


def _run(*command: str | Path) -> str:
    result = subprocess.run(command, capture_output=True, text=True, check=False, cwd="/")
    if result.returncode:
        raise SystemExit(f"{' '.join(map(str, command))} failed:\n{result.stdout}{result.stderr}")
    return result.stdout


@contextmanager
def _serving(command: list[str], probe: list[str]) -> Iterator[None]:
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as server:
        try:
            if not any(subprocess.run(probe, capture_output=True).returncode == 0 for _ in wait.attempts(60, 0.2)):
                raise SystemExit(f"{' '.join(command)} does not answer")
            yield
        finally:
            server.terminate()


@contextmanager
def _timed(times: tables.Samples, row: str) -> Iterator[None]:
    os.sync()
    busy = busy_seconds()
    began = time.monotonic()
    yield
    seconds = time.monotonic() - began
    times[row]["time, s"].append(seconds)
    times[row]["CPU time, s"].append(busy_seconds() - busy)
    print(f"{row}: {seconds:.1f} s", file=sys.stderr)


def measure_ours(
    times: tables.Samples, label: str, checkout: Path, work: Path, user: list[str], clusters: list[str]
) -> None:
    os.chown(work, *((65534, 65534) if user else (0, 0)))
    (work / "cluster.yaml").write_text(f"registries: [{_REGISTRY}]\n")
    variables = [f"HOME={work}", f"MK8S_HOME={work}/h", f"MK8S_IMAGE_CACHE={work}/cache"]
    variables.append(f"KUBECONFIG={work}/h/default/kubeconfig")
    mk8s = [*user, "env", *variables, str(checkout / "mk8s")]
    for cluster in clusters:
        try:
            _run(*mk8s, "up", "--config", work / "cluster.yaml")
            for pod, row in (("pulled", f"{cluster} cluster"), ("present", "the node has the image")):
                with _timed(times, f"{label}: {row}"):
                    _run(*mk8s, "run", pod, f"--image={_IMAGE}", "--restart=Never", "--attach")
        finally:
            with _timed(times, f"{label}: `down --purge`"):
                _run(*mk8s, "down", "--purge")


def measure_docker(times: tables.Samples, work: Path) -> None:
    docker = ["docker", f"--host=unix://{work}/docker.sock"]
    (work / "daemon.json").write_text(json.dumps({"features": {"containerd-snapshotter": True}}))  # as from 29
    daemon = ["dockerd", docker[1], f"--data-root={work}/data", f"--exec-root={work}/run", f"--pidfile={work}/pid"]
    daemon += [f"--config-file={work}/daemon.json", "--bridge=none", "--iptables=false"]
    with _serving(daemon, [*docker, "info"]):
        version = _run(*docker, "info", "--format={{.ServerVersion}}, {{.Driver}}").strip()
        with _timed(times, f"Docker {version}"):
            _run(*docker, "run", "--network=none", _IMAGE)


def measure_tar(times: tables.Samples, work: Path, layers: list[Path]) -> None:
    with _timed(times, "`tar xzf` of each layer, and `sync`"):
        for layer in layers:
            _run("tar", "xzf", layer, "-C", work)
        os.sync()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--files", type=int, default=_FILES)
    parser.add_argument("--directory", type=Path, help="where to keep the image for the next run, and all files")
    parser.add_argument("--baseline", type=Path, help="another checkout, whose first cluster is measured too")
    parser.add_argument("--no-root", action="store_true", help="leave out root's clusters")
    tables.add_samples_option(parser)
    parser.add_argument("--inside", action="store_true", help=argparse.SUPPRESS)
    options = parser.parse_args()
    if not options.inside:
        os.execvp("unshare", ["unshare", "--net", "--mount", *sys.orig_argv, "--inside"])
    times = tables.new_samples()
    with ExitStack() as stack:
        top = Path(tempfile.mkdtemp(prefix="mk8s-images-", dir=options.directory or "/var/tmp"))
        if not options.directory:
            stack.callback(shutil.rmtree, top)
        top.chmod(0o755)
        _run("ip", "link", "set", "lo", "up")
        _run("mount", "-t", "tmpfs", "tmpfs", "/run")
        (top / "ids").write_text("nobody:300000:65536\n")
        for file in ("/etc/subuid", "/etc/subgid"):
            _run("mount", "--bind", top / "ids", file)
        settings = {"storage": {"filesystem": {"rootdirectory": f"{top}/registry"}}, "http": {"addr": _REGISTRY}}
        (top / "registry.yaml").write_text(json.dumps({"version": 0.1, **settings}))
        probe = ["busybox", "wget", "-qO-", f"http://{_REGISTRY}/v2/"]
        stack.enter_context(_serving(["docker-registry", "serve", f"{top}/registry.yaml"], probe))
        layers = make_layers(options.directory or top, options.files)
        _push(layers)
        print(f"{sum(layer.stat().st_size for layer in layers) / 1e6:.0f} MB in {len(layers)} layers")

        def fresh() -> Path:
            """Return a new directory. None is removed before the end, since ext4 is slow to reuse fresh inodes."""
            return Path(tempfile.mkdtemp(dir=top))

        try:
            for _ in range(options.runs):
                if not options.no_root:
                    measure_ours(times, "root", ROOT, fresh(), [], ["first", "second"])
                measure_ours(times, "plain user", ROOT, fresh(), _AS_NOBODY, ["first", "second"])
                measure_docker(times, fresh())
                measure_tar(times, fresh(), layers)
                if options.baseline:
                    measure_ours(times, "baseline, root", options.baseline, fresh(), [], ["first"])
        finally:
            if times:
                print(tables.table(times), flush=True)
        tables.save(times, options.samples)


if __name__ == "__main__":
    main()

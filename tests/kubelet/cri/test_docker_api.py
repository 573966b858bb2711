"""The Docker adapter against a fake engine that answers as API 1.52 (Docker 29) is documented to, in moby's ``api/docs``."""

import asyncio
import base64
import contextlib
import io
import json
import re
import threading
from collections import Counter
from dataclasses import replace
from urllib.parse import parse_qs, urlsplit

import pytest

from minik8s.images.errors import ImageNotFound, RuntimeServiceError
from minik8s.kubelet import unwanted
from minik8s.kubelet.cri import connect
from minik8s.kubelet.cri.docker import engine as engine_module
from minik8s.kubelet.cri.docker import events, logs, objects, podcgroups, slices
from minik8s.kubelet.cri.docker import runtime as runtime_module
from minik8s.kubelet.cri.native import cgroups
from minik8s.kubelet.criapi import (
    ContainerConfig,
    ContainerMetadata,
    LinuxResources,
    LogLimits,
    Mount,
    PodSandboxConfig,
    PodSandboxMetadata,
    SecurityContext,
)
from minik8s.kubelet.images import progress
from minik8s.kubelet.kuberuntime.interruptible import Interrupted, Interruptible
from minik8s.util.linux.cgroups import Hierarchies

POD = PodSandboxConfig(PodSandboxMetadata("pod", "uid", "default"), hostname="pod")
TIME = "2026-01-01T00:00:0{}.000000000Z"


class FakeEngine:
    """``streams[path]`` is a queue of chunks for that endpoint; None ends a response."""

    def __init__(self):
        self.created, self.requests, self.connections = [], [], set()
        self.image = {}
        self.configs, self.running = {}, {}  # by container
        self.sandbox_id = "c"
        self.is_following = asyncio.Event()
        self.cgroup_driver = "cgroupfs"
        paths = ("/events", "/images/create", "/images/load", "/containers/c/logs")
        self.streams = {path: asyncio.Queue() for path in paths}

    def send(self, path, *chunks):
        for chunk in chunks:
            self.streams[path].put_nowait(json.dumps(chunk).encode() + b"\n" if isinstance(chunk, dict) else chunk)

    async def serve(self, reader, writer):
        self.connections.add(asyncio.current_task())
        with contextlib.closing(writer), contextlib.suppress(asyncio.CancelledError, ConnectionError):
            line, *fields = (await reader.readuntil(b"\r\n\r\n")).decode().strip().split("\r\n")
            headers = {name.lower(): value for name, _, value in (field.partition(": ") for field in fields)}
            body = await reader.readexactly(int(headers.get("content-length", 0)))
            url = urlsplit(line.split()[1])
            path = url.path.removeprefix("/v1.52")
            self.requests.append((path, parse_qs(url.query), headers))
            writer.write(b"HTTP/1.1 200 OK\r\nConnection: close\r\nTransfer-Encoding: chunked\r\n\r\n")
            if path.endswith("/logs"):
                self.is_following.set()
            if path in self.streams:
                while (chunk := await self.streams[path].get()) is not None:
                    writer.write(b"%x\r\n%s\r\n" % (len(chunk), chunk))
            else:
                chunk = json.dumps(self._respond(path, body)).encode()
                writer.write(b"%x\r\n%s\r\n" % (len(chunk), chunk))
            writer.write(b"0\r\n\r\n")

    def _respond(self, path, body):
        if path == "/version":
            return {
                "Version": "29.0.0",
                "ApiVersion": "1.52",
                "MinAPIVersion": "1.44",
                "KernelVersion": "6.8.0-1-generic",
            }
        if path == "/info":
            return {"CgroupDriver": self.cgroup_driver}
        if path == "/containers/json":
            return []
        if path == "/containers/create":
            self.created.append(json.loads(body))
            is_sandbox = self.created[-1]["Labels"][objects.TYPE] == "podsandbox"
            container_id = self.sandbox_id if is_sandbox else "c"
            self.configs[container_id] = self.created[-1]
            return {"Id": container_id}
        if path == "/images/json":
            return []
        if re.fullmatch("/images/.*/json", path):
            return {"Id": "sha256:1", "RepoTags": [], "Size": 1, "Config": {}} | self.image  # unset fields are omitted
        if match := re.fullmatch(r"/containers/(\w)/(start|kill)", path):
            self.running[match[1]] = match[2] == "start"
        if match := re.fullmatch(r"/containers/(\w)/json", path):
            return self._details(match[1])
        return {}

    def _details(self, container_id):
        config = self.configs.get(container_id, {})
        is_running = self.running.get(container_id, False)
        state = {"Status": "running" if is_running else "exited", "Running": is_running, "Pid": 1, "ExitCode": 0}
        return {
            "Id": container_id,
            "Image": "sha256:1",
            "Created": TIME.format(0),
            "Config": config,
            "HostConfig": config.get("HostConfig"),
            "State": state
            | {"StartedAt": TIME.format(0), "FinishedAt": TIME.format(0), "Error": "", "OOMKilled": False},
            "NetworkSettings": {"Networks": {"bridge": {"IPAddress": "172.17.0.2"}}},
        }


@pytest.fixture
async def docker(tmp_path, monkeypatch):
    """``(the fake, a runtime without root, its images)``; the socket's name does not say Docker."""
    monkeypatch.setattr(runtime_module, "has_root", lambda: False)
    monkeypatch.setattr(events, "RECONNECT_SECONDS", 0)
    monkeypatch.setattr(logs, "_BACKOFF", logs.Backoff(0))
    monkeypatch.setenv("MK8S_HOST_IMAGE", "kubelet-image")
    monkeypatch.chdir(tmp_path)
    fake = FakeEngine()
    fake.endpoint = "unix:///proc/self/cwd/engine.sock"
    server = await asyncio.start_unix_server(fake.serve, "engine.sock")
    runtime, images = connect(f"docker+{fake.endpoint}", node_name="node", root_dir=str(tmp_path))
    await runtime.start()
    yield fake, runtime, images
    await runtime.close()
    server.close()
    for task in fake.connections:
        task.cancel()
    await asyncio.wait(fake.connections)


async def test_a_sandbox_has_the_address_of_the_engines_bridge(docker):
    _, runtime, _ = docker
    assert (await runtime.pod_sandbox_status(await runtime.run_pod_sandbox(POD))).ips == ["172.17.0.2"]


@pytest.mark.parametrize(
    ("driver", "limit", "is_shared"), [("cgroupfs", 9, True), ("cgroupfs", 0, False), ("systemd", 9, False)]
)
async def test_pod_with_limits_gets_a_cgroup_where_the_driver_allows(
    docker, tmp_path, monkeypatch, driver, limit, is_shared
):
    fake, runtime, _ = docker
    fake.cgroup_driver = driver
    monkeypatch.setenv("DBUS_SYSTEM_BUS_ADDRESS", f"unix:path={tmp_path}/no-bus")
    written = {}
    hierarchies = Hierarchies(1, dict.fromkeys(("cpu", "memory", "pids"), str(tmp_path)))
    monkeypatch.setattr(podcgroups, "detect", lambda: hierarchies)
    monkeypatch.setattr(cgroups, "_write", written.__setitem__)
    runtime._pod_cgroups = podcgroups.PodCgroups(str(tmp_path))
    await runtime._pod_cgroups.start(runtime._engine)

    pod = replace(POD, memory_limit_in_bytes=limit)
    await runtime.create_container(
        await runtime.run_pod_sandbox(pod), ContainerConfig(ContainerMetadata("a"), "i"), pod
    )

    sandbox_parent, parent = (created["HostConfig"].get("CgroupParent") for created in fake.created)
    assert parent == sandbox_parent
    if is_shared:
        assert written[f"{tmp_path}{parent}/memory.limit_in_bytes"] == "9"
    else:
        assert (parent, written) == (None, {})


async def test_pod_with_limits_gets_a_slice_from_systemd(docker, tmp_path, monkeypatch):
    fake, runtime, _ = docker
    fake.cgroup_driver = "systemd"
    units = {}

    def systemd(method, signature, *arguments):
        if method == "StartTransientUnit":
            units[arguments[0]] = {name: value for name, (_, value) in arguments[2]}
        elif method == "StopUnit":
            del units[arguments[0]]
        return ([(name,) for name in units],)

    monkeypatch.setattr(slices, "_call", systemd)
    monkeypatch.setattr(podcgroups, "has_root", lambda: True)
    await runtime._pod_cgroups.start(runtime._engine)
    await runtime.run_pod_sandbox(replace(POD, cpu_quota=50_000, pids_limit=7))
    assert units == {fake.created[0]["HostConfig"]["CgroupParent"]: {"CPUQuotaPerSecUSec": 500_000, "TasksMax": 7}}
    podcgroups.remove_all(str(tmp_path), "systemd")
    assert units == {}


async def test_the_event_watcher_survives_bad_events_and_a_broken_stream(docker, caplog):
    fake, runtime, _ = docker
    subscription = runtime.events()

    def event(action, second):
        actor = {"ID": "c", "Attributes": {"io.kubernetes.sandbox.id": "s"}}
        return {"Type": "container", "Action": action, "Actor": actor, "timeNano": second * 10**9}

    fake.send("/events", b"nonsense\n", event("start", 1), {"timeNano": 2 * 10**9}, None, event("die", 3))
    async with asyncio.timeout(30):
        seen = [await anext(subscription) for _ in range(2)]
    assert [(each.container_id, each.type) for each in seen] == [
        ("c", "CONTAINER_STARTED_EVENT"),
        ("c", "CONTAINER_STOPPED_EVENT"),
    ]
    assert [query.get("since") for path, query, _ in fake.requests if path == "/events"] == [None, ["2.000000001"]]
    assert caplog.text.count("skipped an event") == 2


@pytest.mark.parametrize("tty", [False, True])
async def test_engine_errors_are_not_written_to_the_container_log(docker, tmp_path, caplog, tty):
    def frame(stream, text):
        return (b"" if tty else bytes([stream, 0, 0, 0]) + len(text).to_bytes(4)) + text.encode()

    fake, _, _ = docker
    one, two = frame(1, f"{TIME.format(1)} one\n"), frame(1, f"{TIME.format(2)} two\n")
    error = frame(3, "Error grabbing logs: open c-json.log: no such file\n")
    fake.send("/containers/c/logs", one, error, None, one, two, None, two, None)
    pump = logs.LogPump(fake.endpoint, "c", str(tmp_path / "c.log"), LogLimits(), tty=tty)
    await pump.finished(30)
    await pump.close()
    assert [line.split(" ", 1)[1] for line in (tmp_path / "c.log").read_text().splitlines()] == [
        "stdout F one",
        "stdout F two",
    ]
    assert "Error grabbing logs" in caplog.text


def log_frame(second, text):
    payload = f"{TIME.format(second)} {text}".encode()
    return bytes([1, 0, 0, 0]) + len(payload).to_bytes(4) + payload


def logged(path):
    return [line.split(" ", 2)[2] for line in path.read_text().splitlines()]


@pytest.mark.parametrize("size", [1, 7, 50, 1000])
async def test_a_broken_log_resumes_among_entries_of_one_time_however_it_is_chunked(docker, tmp_path, size):
    fake, _, _ = docker
    frames = [log_frame(1, "one\n"), log_frame(2, "a"), log_frame(2, "b"), log_frame(2, "c\n"), log_frame(3, "two\n")]
    for response in (b"".join(frames[:4])[:-1], b"".join(frames[1:])):
        fake.send("/containers/c/logs", *(response[at : at + size] for at in range(0, len(response), size)), None)
    pump = logs.LogPump(fake.endpoint, "c", str(tmp_path / "c.log"), LogLimits(), tty=False)
    await pump.finished(30)
    await pump.close()
    assert logged(tmp_path / "c.log") == ["F one", "P a", "P b", "F c", "F two"]


async def test_a_flood_of_log_lines_is_written_in_batches(docker, tmp_path, monkeypatch):
    fake, _, _ = docker
    writes = []
    monkeypatch.setattr(logs.RotatingFile, "append", lambda _file, data: writes.append(data.count(b"\n")))
    fake.send("/containers/c/logs", *[log_frame(1, "line\n")] * 5000, None)
    pump = logs.LogPump(fake.endpoint, "c", str(tmp_path / "c.log"), LogLimits(), tty=False, follows_to_end=True)
    await pump.finished(30)
    await pump.close()
    assert sum(writes) == 5000
    assert len(writes) < 100


async def test_a_log_that_ends_before_its_container_is_followed_again(docker, tmp_path, monkeypatch):
    """As when an engine with live-restore restarts."""
    fake, _, _ = docker
    is_running = iter([True, False])
    monkeypatch.setattr(fake, "_details", lambda _id: {"State": {"Running": next(is_running)}})
    fake.send("/containers/c/logs", log_frame(1, "one\n"), None, log_frame(1, "one\n"), log_frame(2, "two\n"), None)
    pump = logs.LogPump(fake.endpoint, "c", str(tmp_path / "c.log"), LogLimits(), tty=False, follows_to_end=True)
    await pump.finished(30)
    await pump.close()
    assert logged(tmp_path / "c.log") == ["F one", "F two"]
    assert [query["follow"] for path, query, _ in fake.requests if path.endswith("/logs")] == [["1"], ["1"]]


def take_calls(fake):
    """Count the requests since the last call, by path. No listing may cover all of the node's containers."""
    for path, query, _ in fake.requests:
        if path == "/containers/json":
            assert re.search(r"sandbox\.id=|pod\.uid=", query["filters"][0])
    calls = Counter(path for path, _, _ in fake.requests if path != "/events")
    fake.requests.clear()
    return calls


async def test_the_engine_calls_in_the_life_of_a_pod(docker, tmp_path, monkeypatch):
    """These are the kubelet's CRI calls. It also inspects a container for each of the engine's events."""
    fake, runtime, images = docker
    fake.sandbox_id = "s"
    removed_cgroups = []

    async def remove_cgroup(uid):
        removed_cgroups.append(uid)

    monkeypatch.setattr(runtime._pod_cgroups, "host_config", lambda _config: {"CgroupParent": "/pod"})
    monkeypatch.setattr(runtime._pod_cgroups, "remove", remove_cgroup)
    pod = replace(POD, log_directory=str(tmp_path), labels={"io.kubernetes.pod.uid": "uid"})
    fake.requests.clear()

    await runtime.pod_sandbox_status(await runtime.run_pod_sandbox(pod))
    await images.image_status("app")
    await runtime.create_container("s", ContainerConfig(ContainerMetadata("main"), "app", log_path="0.log"), pod)
    await runtime.start_container("c")
    await runtime.container_status("c")
    await fake.is_following.wait()
    assert take_calls(fake) == {
        "/images/mk8s.local/pause:1/json": 1,
        "/images/app/json": 2,
        "/containers/create": 2,
        "/containers/s/start": 1,
        "/containers/s/json": 2,
        "/containers/c/start": 1,
        "/containers/c/json": 2,
        "/containers/c/logs": 1,
    }
    assert fake.created[0]["Image"] == "sha256:1", "the engine would resolve a name at each listing"

    await runtime.stop_container("c", 30)
    fake.send("/containers/c/logs", None)
    await runtime._watcher._pumps["c"].finished(30)
    await runtime.container_status("c")
    await runtime.stop_pod_sandbox("s")
    await runtime.pod_sandbox_status("s")
    await runtime.remove_container("c")
    await runtime.remove_pod_sandbox("s")
    assert take_calls(fake) == {
        "/containers/c/json": 3,
        "/containers/c/kill": 1,
        "/containers/c/wait": 1,
        "/containers/c": 1,
        "/images/json": 1,
        "/containers/json": 3,
        "/containers/s/kill": 1,
        "/containers/s/wait": 1,
        "/containers/s/json": 2,
        "/containers/s": 1,
    }
    assert removed_cgroups == ["uid"]


@pytest.mark.parametrize(
    ("text", "kind"), [("toomanyrequests", RuntimeServiceError), ("manifest unknown", ImageNotFound)]
)
async def test_pull_reports_progress_and_fails_on_error_detail(docker, text, kind):
    fake, _, images = docker
    fake.send(
        "/images/create",
        {"status": "Downloading", "id": "a", "progressDetail": {"current": 1, "total": 2_000_000}},
        {"status": "Downloading", "id": "b", "progressDetail": {"current": 1_000_000, "total": 4_000_000}},
        {"status": "Download complete", "id": "a", "progressDetail": {"hidecounts": True}},
        {"errorDetail": {"message": text}},
        None,
    )
    with progress.tracking() as tracker, pytest.raises(kind, match=text):
        await images.pull_image("registry.invalid/app:1", {"username": "me", "password": "secret"})
    assert str(tracker) == "3.0 of 6.0 MB (50%)"
    [(_, query, headers)] = [request for request in fake.requests if request[0] == "/images/create"]
    assert query == {"fromImage": ["registry.invalid/app"], "tag": ["1"]}
    assert json.loads(base64.urlsafe_b64decode(headers["x-registry-auth"])) == {"username": "me", "password": "secret"}


async def test_a_pull_that_fails_with_the_users_login_is_repeated_without(docker, tmp_path, monkeypatch):
    fake, _, images = docker
    monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path))
    (tmp_path / "config.json").write_text('{"auths": {"registry.invalid": {"auth": "bWU6b2xk"}}}')
    fake.send("/images/create", {"errorDetail": {"message": "denied"}}, None, None)
    assert await images.pull_image("registry.invalid/app:1") == "sha256:1"
    logins = [headers.get("x-registry-auth") for path, _, headers in fake.requests if path == "/images/create"]
    assert json.loads(base64.urlsafe_b64decode(logins[0])) == {"username": "me", "password": "old"}
    assert logins[1:] == [None]


COLLECTED = 'failed to prepare extraction snapshot "extract-1": parent snapshot sha256:99 does not exist: not found'


@pytest.mark.parametrize(
    "failure",
    [
        {"errorDetail": {"message": f"failed to unpack loaded image: {COLLECTED}"}},  # Docker 26
        {"stream": f"Error unpacking image shop:1: {COLLECTED}\n"},
    ],
)
async def test_a_load_is_repeated_once_if_the_engine_collected_a_layer_meanwhile(docker, failure):
    fake, _, images = docker
    fake.send("/images/load", failure, None, {"stream": "Loaded image: shop:1\n"}, None)
    assert await images._engine.load(io.BytesIO(b"archive")) == ["shop:1"]
    assert [headers["content-length"] for path, _, headers in fake.requests if path == "/images/load"] == ["7", "7"]

    fake.send("/images/load", failure, None, failure, None)
    with pytest.raises(RuntimeServiceError, match="parent snapshot"):
        await images._engine.load(io.BytesIO(b"archive"))


async def test_a_stalled_pull_fails(docker, monkeypatch):
    monkeypatch.setattr(engine_module, "_STALLED_SECONDS", 0.05)
    with pytest.raises(RuntimeServiceError, match="no progress"):
        await docker[2].pull_image("registry.invalid/app:1", {"username": "me", "password": "secret"})


async def test_read_only_mounts_are_recursive_only_on_request(docker):
    fake, runtime, _ = docker
    mounts = [Mount("/a", "/a"), Mount("/b", "/b", True), Mount("/c", "/c", True, recursive_read_only=True)]
    await runtime.create_container("s", ContainerConfig(ContainerMetadata("main"), "app", mounts=mounts), POD)
    options = [[*mount["BindOptions"]][1:] for mount in fake.created[-1]["HostConfig"]["Mounts"][-3:]]
    assert options == [[], ["ReadOnlyNonRecursive"], ["ReadOnlyForceRecursive"]]
    assert (await runtime.features()).recursive_read_only_mounts


async def test_an_image_sets_the_user_but_no_health_check_and_no_compose_service(docker):
    fake, runtime, _ = docker
    runtime._groups._known["sha256:1", "1000:7"] = [7, 9]
    fake.image = {"Config": {"User": "1000:5", "Labels": {"com.docker.compose.service": "pki"}}}
    config = ContainerConfig(ContainerMetadata("main"), "app", security=SecurityContext(run_as_group=7))
    await runtime.create_container("s", config, POD)
    created = fake.created[-1]
    assert created["User"] == "1000:7"
    assert created["HostConfig"]["GroupAdd"] == ["7", "9"]
    assert created["Healthcheck"] == {"Test": ["NONE"]}
    assert created["Labels"]["com.docker.compose.service"] == ""


async def test_image_id_names_the_repository_of_a_pulled_image(docker):
    fake, _, images = docker
    assert await images.pullable_id("sha256:1") == "docker://sha256:1"
    fake.image = {"RepoDigests": ["app@sha256:2"]}
    assert await images.pullable_id("sha256:1") == "docker-pullable://app@sha256:2"


@pytest.mark.parametrize(
    ("image", "path", "covered"),
    [("mk8s.local/host", "/data", ["/var/lib/mk8s"]), ("mk8s.local/host", "/var/lib/mk8s/", []), ("app", "/data", [])],
)
async def test_only_a_stand_in_for_the_host_image_gets_no_anonymous_volume(docker, tmp_path, image, path, covered):
    fake, runtime, _ = docker
    fake.image = {"Config": {"Volumes": {"/var/lib/mk8s": {}}}}
    config = ContainerConfig(ContainerMetadata("main"), image, mounts=[Mount(path, str(tmp_path))])
    await runtime.create_container("s", config, POD)
    assert list(fake.created[-1]["HostConfig"].get("Tmpfs", ())) == covered


async def test_a_kubelet_in_a_container_runs_its_own_image_as_the_host_image(docker):
    fake, runtime, _ = docker
    await runtime.create_container("s", ContainerConfig(ContainerMetadata("main"), "mk8s.local/host"), POD)
    created = fake.created[-1]
    assert (created["Image"], created["Cmd"]) == ("kubelet-image", ["/bin/sh"])
    assert {mount["Target"] for mount in created["HostConfig"]["Mounts"]} == {"/etc/hosts", "/etc/resolv.conf"}


@pytest.mark.parametrize(
    ("method", "sent"), [("create_container_from_config", []), ("start", ["/containers/create", "/containers/c"])]
)
async def test_a_sandbox_whose_pod_is_deleted_in_the_queue_never_reaches_the_engine(docker, monkeypatch, method, sent):
    """One that was already created is removed again."""
    fake, runtime, _ = docker
    engine = runtime._engine
    call_if_wanted = engine.call_if_wanted
    pod = Interruptible()

    async def delete_while_all_threads_are_busy(name, *arguments):
        if name != method:
            return await call_if_wanted(name, *arguments)
        released = threading.Event()
        busy = asyncio.gather(*(engine._in_thread(name, released.wait) for _ in range(engine_module._CALLS_PER_METHOD)))
        queued = asyncio.create_task(call_if_wanted(name, *arguments))
        await asyncio.sleep(0)
        pod.interrupt()
        released.set()
        await busy
        return await queued

    monkeypatch.setattr(engine, "call_if_wanted", delete_while_all_threads_are_busy)
    with pytest.raises(Interrupted), unwanted.dropped_by(pod.check):
        await runtime.run_pod_sandbox(POD)
    changes = ("/containers/create", "/containers/c/start", "/containers/c")
    assert [path for path, _, _ in fake.requests if path in changes] == sent


async def test_slow_starts_and_removals_hold_up_no_list_of_containers(docker, monkeypatch):
    _, runtime, _ = docker
    engine = runtime._engine
    released = threading.Event()
    for method in ("start", "remove_container"):
        monkeypatch.setattr(engine._api, method, lambda _id: released.wait())
    slow = asyncio.gather(*(engine.call(method, "c") for method in ("start", "remove_container") * 40))
    await asyncio.sleep(0)
    try:
        async with asyncio.timeout(30):
            assert await runtime.list_containers() == []
    finally:
        released.set()
        await slow


@pytest.mark.parametrize("size", [1000, 16400, 100_000])
async def test_a_long_line_on_a_terminal_gets_no_timestamps_inside(docker, tmp_path, size):
    """The engine cuts the text after 16 KiB, and replaces the bytes of a character that it cuts."""
    fake, _, _ = docker
    parts = [f"{TIME.format(5)} is text".ljust(16384, "x"), "y" * 16383 + "\ufffd", "\ufffd" + "z" * 100]
    sent = ("".join(f"{TIME.format(1)} {part}" for part in parts) + f"\r\n{TIME.format(2)} next\r\n").encode()
    fake.send("/containers/c/logs", *(sent[at : at + size] for at in range(0, len(sent), size)), None)
    pump = logs.LogPump(fake.endpoint, "c", str(tmp_path / "c.log"), LogLimits(), tty=True, follows_to_end=True)
    await pump.finished(30)
    await pump.close()
    assert logged(tmp_path / "c.log") == [f"P {parts[0]}", f"P {parts[1]}", f"F {parts[2]}", "F next"]


async def test_each_mount_of_one_image_names_it_differently(docker):
    fake, runtime, _ = docker
    image_id = fake.image["Id"] = "sha256:" + "0123456789abcdef" * 4
    mounts = [Mount(path, "", True, image="data:1") for path in ("/a", "/b", "/c")]
    sandbox = await runtime.run_pod_sandbox(POD)
    await runtime.create_container(sandbox, ContainerConfig(ContainerMetadata("main"), "app", mounts=mounts), POD)
    sources = [mount["Source"] for mount in fake.created[-1]["HostConfig"]["Mounts"] if mount["Type"] == "image"]
    assert sources == ["data:1", image_id[:-1], image_id[:-2]]


async def test_a_local_apparmor_profile_reaches_only_an_engine_that_applies_it(docker):
    fake, runtime, _ = docker
    config = ContainerConfig(
        ContainerMetadata("main"), "app", security=SecurityContext(apparmor_profile="localhost/own")
    )
    sandbox = await runtime.run_pod_sandbox(POD)
    with pytest.raises(RuntimeServiceError, match='Cannot enforce AppArmor profile "own"'):
        await runtime.create_container(sandbox, config, POD)
    (await runtime._engine.info())["SecurityOptions"] = ["name=apparmor", "name=seccomp,profile=builtin"]
    await runtime.create_container(sandbox, config, POD)
    assert "apparmor=own" in fake.created[-1]["HostConfig"]["SecurityOpt"]


async def test_an_engine_without_the_memory_controller_leaves_that_limit_to_the_kubelet(docker):
    _, runtime, _ = docker
    assert (await runtime.features()).unenforced_limits == ()
    (await runtime._engine.info())["MemoryLimit"] = False
    assert (await runtime.features()).unenforced_limits == ("memory",)


@pytest.mark.parametrize(
    ("version", "controllers", "answer", "unenforced"),
    [(1, "", True, ()), (1, "", False, ("cpu",)), (2, "cpu memory", False, ()), (2, "cpuset memory", False, ("cpu",))],
)
async def test_podmans_cpu_controller_is_checked(
    docker, monkeypatch, tmp_path, version, controllers, answer, unenforced
):
    _, runtime, _ = docker
    (tmp_path / "cgroup.controllers").write_text(controllers)
    monkeypatch.setattr(runtime_module.cgroups, "mounted", lambda: Hierarchies(version, {"": str(tmp_path)}))
    monkeypatch.setattr(runtime._engine, "is_podman", True)
    (await runtime._engine.info())["CpuCfsQuota"] = answer
    assert (await runtime.features()).unenforced_limits == unenforced


async def test_an_engine_without_the_cpu_controller_says_so(docker, monkeypatch):
    _, runtime, _ = docker
    (await runtime._engine.info())["CpuCfsQuota"] = False
    assert (await runtime.features()).unenforced_limits == ("cpu",)
    monkeypatch.setattr("minik8s.kubelet.cri.docker.runtime.has_root", lambda: True)
    with pytest.raises(RuntimeServiceError, match="no cgroup controller for CPU"):
        await runtime.update_container_resources("any", LinuxResources(cpu_quota=50_000))

"""``admin`` renews certificates through an engine whose containers are calls in this process."""

import asyncio
import contextlib
import datetime
import os
from unittest.mock import Mock

import pytest

from minik8s.cluster import pki
from minik8s.cluster.certs import certificates
from minik8s.cluster.providers.compose import renewal
from minik8s.cluster.providers.compose.containers import SERVICE
from tests.waiting import eventually_async


@pytest.mark.parametrize(("days", "restarted"), [(300, []), (9 * 365, ["apiserver-0", "apiserver-0", "node-3"])])
async def test_certificates_are_renewed_and_only_a_renewed_ca_restarts_services(tmp_path, monkeypatch, days, restarted):
    monkeypatch.setenv("MK8S_ADDED_NODES", "node-3=10.98.0.33")
    assert pki.main([f"--folder={tmp_path}", "--apiserver=apiserver-0=10.98.0.20"]) == 0
    monkeypatch.delenv("MK8S_ADDED_NODES")
    certificate = tmp_path / "components/node-3/kubelet.crt"
    before = certificate.read_bytes()

    names = ("admin", "apiserver-0", "node-3", "node-3-proxy")
    entries = [
        {"Id": name, "State": "running", "Labels": {SERVICE: name}, "Mounts": [{"Name": name, "Destination": "/pki"}]}
        for name in names
    ]
    api = Mock()
    mount = {"Name": "keys", "Destination": str(tmp_path)}
    api.inspect_container.return_value = {"Config": {"Image": "image"}, "Mounts": [mount]}
    api.create_container_from_config.side_effect = lambda config: {"Id": config}
    api.wait.side_effect = lambda config: {"StatusCode": pki.main(config["Cmd"][3:])}
    monkeypatch.setattr(renewal, "engine", lambda _: contextlib.closing(api))
    monkeypatch.setattr(renewal, "services", lambda *_: entries)
    monkeypatch.setattr(renewal, "FOLDER", tmp_path)
    monkeypatch.setattr(renewal.clocksteps, "PERIOD", 0.01)
    monkeypatch.setattr(renewal, "_RETRY_SECONDS", 0.01)
    api.restart.side_effect = [OSError("the first attempt is interrupted"), None, None]
    later = datetime.datetime.now(datetime.UTC) + datetime.timedelta(days=days)
    monkeypatch.setattr(certificates, "_now", lambda: later)

    os.utime(tmp_path / pki.PKI_ARGUMENTS, (0, 0))
    renewing = asyncio.create_task(renewal.run(tmp_path / "unfinished"))
    try:
        await eventually_async(lambda: api.close.called and not (tmp_path / "unfinished").exists(), "a check")
    finally:
        renewing.cancel()
    assert certificate.read_bytes() != before
    removal = api.remove_container.call_args
    assert removal.args[0]["HostConfig"]["Binds"] == ["keys:/pki", *(f"{n}:/pki/components/{n}" for n in names)]
    assert [call.args[0] for call in api.restart.call_args_list] == restarted

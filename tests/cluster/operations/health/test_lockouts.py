"""Lockouts on an API server alone. ``e2e/test_lockouts`` locks whole clusters."""

import asyncio
from types import SimpleNamespace
from unittest.mock import Mock

import pytest
import yaml

from minik8s.cli.dashboard.calls import Calls
from minik8s.cli.localcluster import componentstates
from minik8s.cluster.operations.health import lockouts
from minik8s.cluster.state.spec import Spec
from minik8s.diagnosis import ComponentState
from minik8s.kubeclient import Client, Config
from tests.apiserver.conftest import pki  # noqa: F401
from tests.apiserver.encryption.keys import key
from tests.apiserver.harness import ApiServer, Store
from tests.waiting import eventually_async


@pytest.fixture
def store(tmp_path):
    made = Store(tmp_path / "store", "etcd_raft")
    made.start()
    yield made
    made.stop()


def provider_of(server):
    home = SimpleNamespace(name="demo", exists=lambda: True)
    return SimpleNamespace(
        kubeconfig=server.kubeconfig, spec=Spec("demo", nodes=0), home=home, cluster_flag=" --cluster-name demo"
    )


async def test_a_webhook_whose_pods_may_still_start_is_not_definite(store, pki, tmp_path):  # noqa: F811
    server = ApiServer(tmp_path / "server", store, pki, "--disable-admission-plugins=ServiceAccount")
    await asyncio.to_thread(server.start)
    rule = {"apiGroups": ["coordination.k8s.io"], "apiVersions": ["v1"], "operations": ["*"], "resources": ["leases"]}
    webhook = {"name": "a.example.com", "rules": [rule], "sideEffects": "None", "admissionReviewVersions": ["v1"]}
    webhook["clientConfig"] = {"service": {"namespace": "default", "name": "engine"}}
    metadata = {"name": "engine", "labels": {"app": "engine"}}
    try:
        async with Client(Config.load(str(server.kubeconfig))) as client:
            assert await lockouts.find(provider_of(server)) == []
            configurations = client.resource("admissionregistration.k8s.io/v1", "mutatingwebhookconfigurations")
            await configurations.create({"metadata": metadata, "webhooks": [webhook]})
            [lockout] = await eventually_async(lambda: lockouts.find(provider_of(server)), "a lockout")
            assert lockout.is_definite
            assert lockout.remedy.endswith("mk8s delete mutatingwebhookconfiguration engine --cluster-name demo")

            service = {"selector": metadata["labels"], "ports": [{"port": 443}]}
            pod = {"containers": [{"name": "main", "image": "engine"}]}
            await client.resource("v1", "services").create({"metadata": metadata, "spec": service}, "default")
            await client.resource("v1", "pods").create({"metadata": metadata, "spec": pod}, "default")
            [lockout] = await lockouts.find(provider_of(server))
            assert not lockout.is_definite
    finally:
        server.stop()


async def test_roles_are_blamed_only_if_one_is_missing(store, pki, tmp_path):  # noqa: F811
    server = ApiServer(tmp_path / "server", store, pki, "--authorization-mode=Node,RBAC")
    await asyncio.to_thread(server.start)
    try:
        async with Client(Config.load(str(server.kubeconfig))) as client:
            quota = {"metadata": {"name": "none"}, "spec": {"hard": {"count/leases.coordination.k8s.io": "0"}}}
            quotas = client.resource("v1", "resourcequotas")
            quota = await quotas.create(quota, "kube-system")
            quota["status"] = dict.fromkeys(("hard", "used"), quota["spec"]["hard"])  # as its controller would
            await client.request("PUT", f"{quotas.path('kube-system', 'none')}/status", body=quota)
            [lockout] = await eventually_async(lambda: lockouts.find(provider_of(server)), "a lockout")
            assert "quota" in lockout.cause
            assert lockout.remedy.startswith("no more is known of the cause")  # and not that a role is missing
            await quotas.delete("none", "kube-system")

            async def is_free():
                return not await lockouts.find(provider_of(server))

            await eventually_async(is_free, "no lockout")
            for kind, controller in (("ClusterRole", "job-controller"), ("ClusterRoleBinding", "cronjob-controller")):
                name = f"system:controller:{controller}"
                await client.resource("rbac.authorization.k8s.io/v1", f"{kind.lower()}s").delete(name)
                [lockout] = await eventually_async(lambda: lockouts.find(provider_of(server)), "a lockout")
                assert lockout.cause == f"{controller} has lost its rights: the {kind} {name} is missing"
                assert lockout.remedy.endswith("mk8s kill apiserver-0 --name demo")
    finally:
        server.stop()


async def test_the_dashboard_names_a_secret_whose_key_is_not_configured(store, pki, tmp_path, monkeypatch):  # noqa: F811
    file = tmp_path / "encryption.yaml"
    entry = {"resources": ["secrets"], "providers": [key("aesgcm")]}
    file.write_text(yaml.safe_dump({"kind": "EncryptionConfiguration", "resources": [entry]}))
    encrypting = ApiServer(tmp_path / "encrypting", store, pki, f"--encryption-provider-config={file}")
    plain = ApiServer(tmp_path / "plain", store, pki)
    monkeypatch.setattr(componentstates, "components", lambda config: {"apiserver-0": ComponentState("running")})
    monkeypatch.setattr(componentstates, "home_of", Mock())
    monkeypatch.setattr(componentstates, "provider_of", lambda home: provider_of(plain))
    try:
        await asyncio.to_thread(encrypting.start)
        async with Client(Config.load(str(encrypting.kubeconfig))) as client:
            await client.resource("v1", "secrets").create({"metadata": {"name": "kept"}}, "default")
        monkeypatch.setattr(plain, "ready", lambda: True)  # it never is
        plain.start()
        await eventually_async(lambda: lockouts.find(provider_of(plain)), "a lockout")
        async with Client(Config.load(str(plain.kubeconfig))) as client:
            survey = await Calls(Mock(client=client))._survey("kube-system")
    finally:
        encrypting.stop()
        plain.stop()
    assert not survey["healthy"]
    assert (
        survey["findings"][0]["message"] == "the API server lacks the encryption key of /registry/secrets/default/kept"
    )

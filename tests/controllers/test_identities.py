"""An unprivileged controller manager under RBAC: each controller uses its own service account, and the certificates and
tokens that it issues work.
"""

import base64
import ssl
import subprocess
import sys
import time
from collections.abc import AsyncIterator, Iterator
from pathlib import Path

import httpx
import pytest
import pytest_asyncio
from cryptography.hazmat.primitives.asymmetric import ec

from minik8s.api import bootstraptokens
from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.controllers import registry
from minik8s.kubeclient import ApiError, Client, Config
from tests.apiserver.harness import ApiServer, Pki, Process, Store, _pem
from tests.controllers.certificates.made import asked, request
from tests.controllers.workloads import namespace, workload
from tests.waiting import eventually_async

CSR, CLIENT, KUBELET = (
    "certificates.k8s.io/v1",
    "kubernetes.io/kube-apiserver-client",
    "kubernetes.io/kube-apiserver-client-kubelet",
)


@pytest.fixture(scope="module")
def enforcing(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ApiServer]:
    """Yield an RBAC-enforcing API server with a controller manager, and check at teardown that nothing was unexpectedly
    forbidden.
    """
    folder = tmp_path_factory.mktemp("identities")
    store, pki = Store(folder / "store", "etcd_raft"), Pki(folder / "pki")
    server = ApiServer(folder, store, pki, "--authorization-mode=Node,RBAC")
    ca_key = folder / "ca.key"
    ca_key.write_bytes(_pem(pki._key))
    manager: Process | None = None
    try:
        store.start()
        server.start()
        kubeconfig = server.write_kubeconfig(folder / "manager-kubeconfig", "manager", "system:kube-controller-manager")
        command: list[str | Path] = [
            sys.executable, "-m", "minik8s.controllers", f"--kubeconfig={kubeconfig}", "--secure-port=0",
            "--cluster-cidr=10.244.0.0/16", "--use-service-account-credentials", "--controllers=*,bootstrapsigner,tokencleaner",
            f"--service-account-private-key-file={pki.signing_key()}",
            f"--cluster-signing-cert-file={pki.ca}", f"--cluster-signing-key-file={ca_key}", "--cluster-signing-duration=1h",
        ]  # fmt: skip
        manager = Process("manager", command, folder)
        yield server
        assert server.process is not None
        log = server.process.log.read_text() + manager.log.read_text()
        refused = [line for line in log.splitlines() if "is forbidden" in line and "jane" not in line]
        assert not refused, "\n".join(refused)
        assert "Traceback" not in log, log[-4000:]
    finally:
        if manager is not None:
            manager.stop()
        server.stop()
        store.stop()


@pytest_asyncio.fixture
async def admin(enforcing: ApiServer) -> AsyncIterator[Client]:
    async with Client(Config.load(str(enforcing.kubeconfig))) as client:
        yield client


async def signed(client: Client, name: str) -> bytes:
    requests = client.resource(CSR, "certificatesigningrequests")

    async def certificate() -> str:
        return (await requests.get(name)).get("status", {}).get("certificate", "")

    return base64.b64decode(await eventually_async(certificate, f"certificate of {name}", ignoring=ApiError))


async def test_controllers_run_as_their_own_service_accounts(admin: Client) -> None:
    where = await namespace(admin, "own-accounts")
    await admin.resource("apps/v1", "deployments").create(workload("Deployment", "web", where, replicas=2))
    pods = admin.resource("v1", "pods")

    async def two() -> bool:
        return len((await pods.list(where))["items"]) == 2

    await eventually_async(two, "pods of the deployment", ignoring=ApiError)
    accounts = {
        a["metadata"]["name"] for a in (await admin.resource("v1", "serviceaccounts").list("kube-system"))["items"]
    }
    assert {"deployment-controller", "replicaset-controller", "root-ca-cert-publisher"} <= accounts
    await admin.resource("v1", "namespaces").delete(where)

    async def gone() -> bool:
        try:
            await admin.resource("v1", "namespaces").get(where)
        except ApiError as error:
            return error.not_found
        return False

    await eventually_async(gone, "namespace gone", ignoring=ApiError)


async def test_controller_recovers_when_its_service_account_is_recreated(admin: Client) -> None:
    accounts = admin.resource("v1", "serviceaccounts")
    await namespace(admin, "before")
    await eventually_async(
        lambda: accounts.get("service-account-controller", "kube-system"), "the loop's account", ignoring=ApiError
    )
    await accounts.delete("service-account-controller", "kube-system")
    await namespace(admin, "after")
    await accounts.get("service-account-controller", "kube-system")


async def test_issued_certificate_authenticates_to_the_api_server(
    enforcing: ApiServer, admin: Client, tmp_path: Path
) -> None:
    key = ec.generate_private_key(ec.SECP256R1())
    requests = admin.resource(CSR, "certificatesigningrequests")
    made = await requests.create(request("jane", asked("jane", ["team"], key=key), CLIENT, "client auth"))
    condition = {"type": "Approved", "status": "True", "reason": "Test", "message": "by a test"}
    await requests.update({**made, "status": {"conditions": [condition]}}, subresource="approval")
    (tmp_path / "jane.crt").write_bytes(await signed(admin, "jane"))
    (tmp_path / "jane.key").write_bytes(_pem(key))
    context = ssl.create_default_context(cafile=str(enforcing.pki.ca))
    context.load_cert_chain(tmp_path / "jane.crt", tmp_path / "jane.key")
    async with httpx.AsyncClient(base_url=enforcing.url, verify=context, trust_env=False, timeout=60) as client:
        review = await client.post("/apis/authentication.k8s.io/v1/selfsubjectreviews", json={})
        assert review.json()["status"]["userInfo"]["groups"] == ["team", "system:authenticated"]
        assert (await client.get("/api/v1/pods")).status_code == 403


@pytest.mark.binary("kubectl")
async def test_kubectl_approves_and_denies_csrs(enforcing: ApiServer, admin: Client, tmp_path: Path) -> None:
    def kubectl(*arguments: str) -> str:
        command = ["kubectl", "--kubeconfig", str(enforcing.kubeconfig), f"--cache-dir={tmp_path}", *arguments]
        return subprocess.run(command, capture_output=True, text=True, check=True, timeout=60).stdout

    requests = admin.resource(CSR, "certificatesigningrequests")
    for name in ("good", "bad"):
        await requests.create(request(name, asked(name), CLIENT, "client auth"))
    assert kubectl("certificate", "approve", "good").endswith("/good approved\n")
    assert kubectl("certificate", "deny", "bad").endswith("/bad denied\n")
    assert b"BEGIN CERTIFICATE" in await signed(admin, "good")
    shown = kubectl("get", "csr").splitlines()
    assert any(line.startswith("good ") and line.endswith("Approved,Issued") for line in shown), shown
    assert any(line.startswith("bad ") and line.endswith("Denied") for line in shown), shown


async def test_csr_rejected_by_the_signer_gets_a_failed_condition(admin: Client) -> None:
    requests = admin.resource(CSR, "certificatesigningrequests")
    made = await requests.create(request("wrong", asked("jane"), CLIENT, "client auth", "server auth"))
    condition = {"type": "Approved", "status": "True", "reason": "Test", "message": "by a test"}
    await requests.update({**made, "status": {"conditions": [condition]}}, subresource="approval")

    async def failed() -> Object | None:
        conditions = (await requests.get("wrong"))["status"]["conditions"]
        return next((c for c in conditions if c["type"] == "Failed"), None)

    found = await eventually_async(failed, "failure", ignoring=ApiError)
    assert (found["reason"], found["message"]) == (
        "SignerValidationFailure",
        "invalid usage for client certificate: server auth",
    )


async def test_kubelet_renewal_csr_is_approved_when_rbac_allows_it(enforcing: ApiServer, admin: Client) -> None:
    rbac = "rbac.authorization.k8s.io/v1"
    role = "system:certificates.k8s.io:certificatesigningrequests:selfnodeclient"
    reference = {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": role}
    subject = {"apiGroup": "rbac.authorization.k8s.io", "kind": "Group", "name": "system:nodes"}
    bindings = admin.resource(rbac, "clusterrolebindings")
    await bindings.create({"metadata": {"name": "renewal"}, "roleRef": reference, "subjects": [subject]})
    path = enforcing.write_kubeconfig(enforcing.folder / "n1", "n1", "system:node:n1", ["system:nodes"])
    usages = ("digital signature", "client auth")
    async with Client(Config.load(str(path))) as kubelet:
        requests = kubelet.resource(CSR, "certificatesigningrequests")
        await requests.create(request("own", asked("system:node:n1", ["system:nodes"]), KUBELET, *usages))
        with pytest.raises(ApiError, match="can only create a node CSR with CN=system:node:n1"):
            await requests.create(request("others", asked("system:node:n2", ["system:nodes"]), KUBELET, *usages))
        assert b"BEGIN CERTIFICATE" in await signed(kubelet, "own")
        own = (await requests.get("own"))["status"]["conditions"][0]
        assert own["message"] == "Auto approving self kubelet client certificate after SubjectAccessReview."


async def test_token_secret_is_populated_and_deleted_with_its_service_account(
    enforcing: ApiServer, admin: Client
) -> None:
    where = await namespace(admin, "token-secrets")
    secrets = admin.resource("v1", "secrets")
    metadata = {"name": "t", "namespace": where, "annotations": {"kubernetes.io/service-account.name": "default"}}
    await secrets.create({"metadata": metadata, "type": "kubernetes.io/service-account-token"})

    async def filled() -> Object | None:
        found = await secrets.get("t", where)
        return found if (found.get("data") or {}).get("token") else None

    secret = await eventually_async(filled, "token", ignoring=ApiError)
    data = {key: base64.b64decode(value) for key, value in secret["data"].items()}
    assert data["namespace"] == where.encode()
    assert b"BEGIN CERTIFICATE" in data["ca.crt"]
    assert secret["metadata"]["annotations"]["kubernetes.io/service-account.uid"]

    async def asks() -> httpx.Response:
        context = ssl.create_default_context(cafile=str(enforcing.pki.ca))
        headers = {"authorization": f"Bearer {data['token'].decode()}"}
        async with httpx.AsyncClient(
            base_url=enforcing.url, verify=context, trust_env=False, headers=headers, timeout=60
        ) as client:
            return await client.post("/apis/authentication.k8s.io/v1/selfsubjectreviews", json={})

    user = (await asks()).json()["status"]["userInfo"]
    assert user["username"] == f"system:serviceaccount:{where}:default"
    await admin.resource("v1", "serviceaccounts").delete("default", where)

    async def is_refused() -> bool:
        return (await asks()).status_code == 401

    await eventually_async(is_refused, "the token's refusal, once the API server's cache has seen the deletion")

    async def gone() -> bool:
        try:
            await secrets.get("t", where)
        except ApiError as error:
            return error.not_found
        return False

    await eventually_async(gone, "secret gone", ignoring=ApiError)


async def test_bootstrap_token_can_register_a_new_node_but_not_a_running_one(
    enforcing: ApiServer, admin: Client
) -> None:
    rbac, group = "rbac.authorization.k8s.io", "system:bootstrappers:test"
    for name, role in (
        ("ask", "system:node-bootstrapper"),
        ("get", f"system:{CSR[:-3]}:certificatesigningrequests:nodeclient"),
    ):
        subjects = [{"apiGroup": rbac, "kind": "Group", "name": group}]
        binding = {
            "metadata": {"name": f"join-{name}"},
            "roleRef": {"apiGroup": rbac, "kind": "ClusterRole", "name": role},
        }
        await admin.resource(f"{rbac}/v1", "clusterrolebindings").create({**binding, "subjects": subjects})
    nodes = admin.resource("v1", "nodes")
    made = await nodes.create({"metadata": {"name": "busy"}})
    await nodes.update_status({**made, "status": {"conditions": [{"type": "Ready", "status": "True"}]}})
    path = enforcing.write_kubeconfig(enforcing.folder / "joining", "joining", "system:bootstrap:abcdef", [group])
    usages = ("digital signature", "client auth")
    async with Client(Config.load(str(path))) as joining:
        requests = joining.resource(CSR, "certificatesigningrequests")
        await requests.create(request("as-busy", asked("system:node:busy", ["system:nodes"]), KUBELET, *usages))
        await requests.create(request("as-fresh", asked("system:node:fresh", ["system:nodes"]), KUBELET, *usages))
        assert b"BEGIN CERTIFICATE" in await signed(joining, "as-fresh")
        assert not ((await requests.get("as-busy")).get("status") or {}).get("conditions")
    await nodes.delete("busy")


async def test_cluster_info_is_signed_with_a_token_until_it_expires(admin: Client) -> None:
    maps, secrets = admin.resource("v1", "configmaps"), admin.resource("v1", "secrets")
    await maps.create({"metadata": {"name": "cluster-info", "namespace": "kube-public"}, "data": {"kubeconfig": "{}"}})
    data = {"token-id": "abcdef", "token-secret": "0123456789abcdef", "usage-bootstrap-signing": "true"}
    metadata = {"name": "bootstrap-token-abcdef", "namespace": "kube-system"}
    await secrets.create({"metadata": metadata, "type": "bootstrap.kubernetes.io/token", "stringData": data})

    async def signature() -> str:
        return (await maps.get("cluster-info", "kube-public"))["data"].get("jws-kubeconfig-abcdef", "")

    assert await eventually_async(signature, "signature", ignoring=ApiError) == bootstraptokens.signature(
        "{}", "abcdef", "0123456789abcdef"
    )
    soon = meta.format_time(time.time() + 1)
    await secrets.patch("bootstrap-token-abcdef", {"stringData": {"expiration": soon}}, "kube-system")

    async def forgotten() -> bool:
        listed = await secrets.list("kube-system", field_selector="type=bootstrap.kubernetes.io/token")
        return not listed["items"] and not await signature()

    await eventually_async(forgotten, "neither token nor signature", ignoring=ApiError)


def test_every_controller_service_account_has_a_role() -> None:
    from minik8s.apiserver.authorization import components, defaults

    bound = {subject for binding in (*defaults.bindings(), *components.BINDINGS) for subject in binding.subjects}
    for entry in registry.CONTROLLERS:
        assert not entry.account or f"kube-system/{entry.account}" in bound, entry.name

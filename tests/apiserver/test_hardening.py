"""An API server with the flags of a hardening guide."""

import json
import ssl

import httpx
import pytest

from minik8s.apimachinery.errors import StatusError
from minik8s.apimachinery.resources import by_kind
from minik8s.apiserver.admission.chain import Attributes
from minik8s.apiserver.admission.imagepolicy import ImagePolicyWebhook
from minik8s.apiserver.authentication.user import User
from tests.apiserver.authentication import identity_server
from tests.apiserver.conftest import ANY_STORE, Api, http_client
from tests.apiserver.harness import TOKEN, ApiServer, Pki

ADMIN = {"authorization": f"Bearer {TOKEN}"}


class ClosedServer(ApiServer):
    def ready(self):
        context = ssl.create_default_context(cafile=str(self.pki.ca))
        try:
            return httpx.get(f"{self.url}/readyz", headers=ADMIN, verify=context, trust_env=False).is_success
        except httpx.TransportError:
            return False


def pod(image):
    return {"metadata": {"generateName": "p"}, "spec": {"containers": [{"name": "c", "image": image}]}}


@ANY_STORE
async def test_hardening_flags_take_effect(server, tmp_path):
    pki = Pki(tmp_path / "pki")
    with identity_server.running(pki) as reviews:
        kubeconfig = identity_server.kubeconfig(tmp_path / "webhook", pki, reviews.url)
        (tmp_path / "admission").write_text(json.dumps({"imagePolicy": {"kubeConfigFile": str(kubeconfig)}}))
        flags = [
            "--etcd-prefix=/hardened",
            "--anonymous-auth=false",
            "--tls-min-version=VersionTLS13",
            "--enable-admission-plugins=ImagePolicyWebhook",
            "--disable-admission-plugins=ServiceAccount",
            f"--admission-control-config-file={tmp_path}/admission",
        ]
        hardened = ClosedServer(tmp_path / "server", server.store, pki, *flags)
        try:
            hardened.start()
            async with http_client(hardened) as anonymous:
                for path in ("/readyz", "/version", "/api", "/dashboard/"):
                    assert (await anonymous.get(path)).status_code == 401

            old = ssl.create_default_context(cafile=str(pki.ca))
            old.maximum_version = ssl.TLSVersion.TLSv1_2
            async with httpx.AsyncClient(verify=old, trust_env=False, timeout=120) as client:
                with pytest.raises(httpx.ConnectError):
                    await client.get(hardened.url)

            async with http_client(hardened, headers=ADMIN) as client:
                for image, code in (("web:1", 201), ("web:1", 201), ("web:latest", 403)):
                    response = await Api(client).create("/api/v1/namespaces/default/pods", pod(image), code)
            assert response["message"].endswith("denied one or more images: latest is not a version")
            assert len(reviews.asked) == 2
        finally:
            hardened.stop()


async def test_failing_image_policy_webhook_denies_unless_default_allow(tmp_path):
    attributes = Attributes("CREATE", by_kind("v1", "Pod"), pod("web:1"), None, User("u"))
    with identity_server.running(Pki(tmp_path / "untrusted")) as reviews:
        kubeconfig = identity_server.kubeconfig(tmp_path / "webhook", Pki(tmp_path / "pki"), reviews.url)
        settings = {"kubeConfigFile": str(kubeconfig), "retryBackoff": -1}
        with pytest.raises(StatusError, match="is forbidden"):
            await ImagePolicyWebhook({"imagePolicy": settings}).validate(attributes)
        await ImagePolicyWebhook({"imagePolicy": settings | {"defaultAllow": True}}).validate(attributes)
    assert attributes.annotations == {"imagepolicywebhook.image-policy.k8s.io/failed-open": "true"}

"""Signs approved requests with ``--cluster-signing-cert-file``, or records the reason for refusing in a ``Failed``
condition.
"""

import base64
import datetime
from typing import override

from minik8s.apimachinery import meta
from minik8s.controllers.certificates import requests as csr
from minik8s.controllers.certificates.authority import CertificateAuthority
from minik8s.controllers.loop import BaseController, Context


class CSRSigningController(BaseController):
    name = "certificatesigningrequest-signing-controller"
    shares_cache = True  # it never modifies a cached object

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self._authority: CertificateAuthority | None = None
        self.requests = self.watch("certificates.k8s.io/v1", "certificatesigningrequests")
        self.api = self.client.resource("certificates.k8s.io/v1", "certificatesigningrequests")
        self.requests.on_any(lambda request: self.queue.add(request["metadata"]["name"]))

    @override
    async def reconcile(self, key: str) -> None:
        request = self.requests.get(key)
        if request is None or (request.get("status") or {}).get("certificate"):
            return
        # Imported late: cryptography costs 10 MB, and most clusters see no request.
        signer = request["spec"]["signerName"]
        usages = request["spec"].get("usages") or []
        if signer not in csr.SIGNERS or not csr.condition(request, "Approved") or csr.condition(request, "Failed"):
            return
        x509_request = csr.parse(request)
        status = dict(request.get("status") or {})
        try:
            csr.check(x509_request, usages, signer)
        except csr.NotGranted as error:
            failed = {"type": "Failed", "status": "True", "reason": "SignerValidationFailure", "message": str(error)}
            failed["lastUpdateTime"] = meta.now_rfc3339()
            status["conditions"] = [*(status.get("conditions") or ()), failed]
        else:
            now = datetime.datetime.fromtimestamp(self.clock(), datetime.UTC)
            certificate = self._load_authority().sign(
                x509_request, usages, request["spec"].get("expirationSeconds"), now
            )
            status["certificate"] = base64.b64encode(certificate).decode()
        await self.api.update_status({**request, "status": status})

    def _load_authority(self) -> CertificateAuthority:
        if self._authority is None:
            options = self.context.options
            self._authority = CertificateAuthority.load(
                options.cluster_signing_cert_file, options.cluster_signing_key_file, options.cluster_signing_duration
            )
        return self._authority

"""An API server that is told to stop delivers the audit events and the spans that it has buffered."""

from tests import otlp
from tests.apiserver.authentication import identity_server
from tests.apiserver.conftest import Api, http_client
from tests.apiserver.harness import TOKEN, ApiServer, Store

TRACE = "4bf92f3577b34da6a3ce929d0e0e4736"
POLICY = "{apiVersion: audit.k8s.io/v1, kind: Policy, rules: [{level: Metadata, resources: [{resources: [secrets]}]}]}"


async def test_an_orderly_stop_delivers_buffered_audit_events_and_spans(tmp_path, pki, monkeypatch):
    monkeypatch.setenv("OTEL_BSP_SCHEDULE_DELAY", "3600000")
    (tmp_path / "policy.yaml").write_text(POLICY)
    with identity_server.running(pki) as webhook, otlp.collector() as collector:
        config = identity_server.kubeconfig(tmp_path / "webhook", pki, webhook.url)
        store = Store(tmp_path / "store", "etcd_raft")
        flags = [f"--audit-policy-file={tmp_path / 'policy.yaml'}", f"--audit-webhook-config-file={config}"]
        server = ApiServer(tmp_path, store, pki, *flags, "--audit-webhook-batch-max-wait=1h")
        try:
            store.start()
            server.start()
            async with http_client(server, headers={"authorization": f"Bearer {TOKEN}"}) as client:
                api = Api(client)
                await api.call("PUT", "/debug/tracing", {"enabled": True, "endpoint": collector.url})
                traced = {"traceparent": f"00-{TRACE}-00f067aa0ba902b7-01"}
                await api.call(
                    "POST", "/api/v1/namespaces/default/secrets", {"metadata": {"name": "a"}}, headers=traced
                )
        finally:
            server.stop()
            store.stop()
    events = [event for batch in webhook.asked for event in batch["items"] if event["verb"] == "create"]
    assert [event["stage"] for event in events] == ["RequestReceived", "ResponseComplete"]
    assert collector.of(TRACE)

"""A process that started on demand stops when no object needs it, and only then."""

import ssl
from types import SimpleNamespace
from unittest.mock import MagicMock, Mock

import pytest

from minik8s.cluster.processes import ondemand

pytestmark = pytest.mark.cluster(nodes=0)

INGRESS = {
    "apiVersion": "networking.k8s.io/v1",
    "kind": "Ingress",
    "metadata": {"name": "web"},
    "spec": {"ingressClassName": "other", "defaultBackend": {"service": {"name": "web", "port": {"number": 80}}}},
}


def test_process_stops_after_enough_checks_in_a_row_without_an_object(cluster, namespace, monkeypatch):
    path = f"/apis/networking.k8s.io/v1/namespaces/{namespace}/ingresses?watch=true"
    monkeypatch.setattr(ondemand.gateway, "TRIGGERS", {path: "ingress"})
    monkeypatch.setattr(ondemand.gateway, "ensure", lambda spec: None)
    monkeypatch.setattr(ondemand, "pidfile", SimpleNamespace(running=lambda home, name: name in running))
    running, starter = set(), ondemand.OnDemandStarter(cluster.home, print)

    def reload():
        planned = {process.name for process in starter.plan(cluster.home)[0]}
        running.clear()
        running.update(planned)

    def runs_after(checks):
        for _ in range(checks):
            starter._stop_unused()
        return "ingress" in running

    supervisor = SimpleNamespace(chores={}, start_failures={}, reload=reload)
    starter.begin(supervisor)
    starter._start("ingress")
    assert runs_after(4)
    cluster.apply(INGRESS)
    assert runs_after(6)
    cluster.delete("ingress/web")
    del supervisor.chores[starter._open_watches]
    assert runs_after(4)
    assert not runs_after(50)
    assert starter._open_watches in supervisor.chores
    starter._start("ingress")
    assert runs_after(4)


@pytest.mark.parametrize("ending", ["it starts", "nothing needs it"])
def test_a_failed_start_is_reported_until(cluster, monkeypatch, ending):
    monkeypatch.setattr(ondemand.gateway, "ensure", Mock(side_effect=[OSError("no route"), None]))
    monkeypatch.setattr(ondemand, "_is_empty", lambda home, path: False)
    supervisor = SimpleNamespace(chores={}, start_failures={}, reload=Mock())
    starter = ondemand.OnDemandStarter(cluster.home, print)
    starter._watch = Mock()
    starter.begin(supervisor)
    starter._start("ingress")
    starter._open_watches()
    assert supervisor.start_failures == {"ingress": "no route"}

    if ending == "it starts":
        starter._start("ingress")
    else:
        monkeypatch.setattr(ondemand, "_is_empty", lambda home, path: True)
        starter._open_watches()
    assert not supervisor.start_failures


def test_a_starting_server_is_polled_on_one_connection(monkeypatch):
    answers = [b"HTTP/1.1 %d -\r\nContent-Length: 0\r\n\r\n" % code for code in (500, 500, 200)]
    lost, kept = Mock(recv=Mock(return_value=b"")), Mock(recv=Mock(side_effect=answers))
    monkeypatch.setattr(ondemand, "ask", Mock(side_effect=[ConnectionRefusedError(), lost, kept]))
    starter = ondemand.OnDemandStarter(Mock(), print)
    assert [starter._api_ready(6443) for _ in range(5)] == [False, False, False, False, True]
    assert (lost.close.call_count, kept.sendall.call_count, kept.close.call_count) == (1, 2, 1)


def test_refused_list_does_not_count_as_empty(cluster):
    assert not ondemand._is_empty(cluster.home, "/apis/nothing.example/v1/things?watch=true")


def test_load_balancer_is_noticed_on_a_server_that_cannot_select_services_by_type(cluster, monkeypatch):
    """Before 1.31. The type arrives in two HTTP chunks, and in two reads."""
    [path] = (path for path, name in ondemand.gateway.TRIGGERS.items() if name == "cloud")
    responses = {
        path: [b"HTTP/1.1 400 Bad Request\r\n\r\n{}"],
        "/api/v1/services?watch=true": [
            b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n",
            b'4d\r\n{"type":"ADDED","object":{"spec":{"type":"ClusterIP"}}}\n{"spec":{"type":"Load\r\n',
            ssl.SSLWantReadError(),
            b'b\r\nBalancer"}}\r\n',
        ],
    }
    monkeypatch.setattr(ondemand, "ask", lambda home, port, path, timeout: Mock(recv=Mock(side_effect=responses[path])))
    starter = ondemand.OnDemandStarter(cluster.home, print)
    starter.begin(MagicMock())
    starter._start = Mock()
    for _ in responses:
        starter._watch(path)
        starter._on_readable(path)
    starter._start.assert_not_called()
    starter._on_readable(path)
    starter._start.assert_called_once_with("cloud")

"""Who may use ``mk8s dashboard``, what it forwards, and how it fails."""

import contextlib
import json
import socket
import subprocess
import sys
from urllib.parse import urlsplit

import httpx
import pytest
import websocket

from minik8s.cli.dashboard import libraries
from minik8s.cli.util.errors import CliError
from tests.addons.dashboard.browser import serving, with_ticket

pytestmark = pytest.mark.cluster


def get(url, **headers):
    return httpx.get(url, headers=headers, trust_env=False, timeout=60)


def origin_of(address):
    return f"http://{urlsplit(address).netloc}"


def connect(address, **how):
    url = f"ws{address.removeprefix('http')}socket"
    return contextlib.closing(websocket.create_connection(url, timeout=60, http_no_proxy=["*"], **how))


def call(address, name, **arguments):
    with connect(address) as connection:
        connection.send(json.dumps({"id": 1, "call": name, "arguments": arguments}))
        head, _, payload = connection.recv().partition(b"\n")
    return head.split()[1].decode(), json.loads(payload)


def test_page_comes_from_the_api_server_under_a_strict_policy(address, shop):
    page = get(address)
    assert page.text == shop.kubectl("get", "--raw", "/dashboard/")
    assert "default-src 'none'; script-src 'self';" in page.headers["content-security-policy"]
    assert "frame-ancestors 'none'" in page.headers["content-security-policy"]
    assert page.headers["referrer-policy"] == "no-referrer"
    assert "set-cookie" not in page.headers


@pytest.mark.parametrize("path", ["", "main.js", "lib/vue.js", "api/v1/secrets", "guess/", "%C3%A9/", "/"])
def test_request_without_the_secret_is_refused(address, path):
    answer = get(f"{origin_of(address)}/{path}")
    assert answer.status_code == 403
    assert urlsplit(address).path not in answer.text


def test_secret_does_not_help_another_origin(address):
    port = urlsplit(address).port
    assert get(address, host=f"rebound.example:{port}").status_code == 403
    assert get(address, origin="http://127.0.0.1:1").status_code == 403
    assert get(address, host="localhost:8002").status_code == 200  # through ssh -L
    refused = [
        (address, {"origin": "http://127.0.0.1:1"}),
        (address, {"origin": "null"}),
        (address, {"suppress_origin": True}),
        (address, {"host": f"rebound.example:{port}", "origin": f"http://rebound.example:{port}"}),
        (f"{origin_of(address)}/guess/", {}),
    ]
    for url, how in refused:
        with pytest.raises(websocket.WebSocketBadStatusException, match="403"):
            connect(url, **how)
    assert call(address, "request", method="GET", path="/api")[1]["versions"] == ["v1"]


@pytest.mark.parametrize(
    "path",
    ["api/v1/namespaces/default/services/web/proxy/", "%2e%2e/api/v1/secrets", "lib/%2e%2e/version.py", "no.js"],
)
def test_no_api_path_or_other_file_is_served_over_http(address, path):
    assert get(address + path).status_code == 404


def test_browser_gets_a_ticket_that_works_once_instead_of_the_secret(shop, tmp_path):
    with with_ticket(shop.environment, tmp_path) as (address, ticket):
        assert urlsplit(address).path not in ticket
        assert get(ticket).headers["location"] == urlsplit(address).path
        assert get(ticket).status_code == 403


@pytest.mark.root
@pytest.mark.binary("curl")
def test_ticket_is_useless_to_another_user(shop, tmp_path):
    with with_ticket(shop.environment, tmp_path) as (_, ticket):
        command = ["curl", "--silent", "--include", "--noproxy", "*", ticket]
        assert b" 403 " in subprocess.run(command, user=65534, cwd="/", capture_output=True, check=True).stdout
        assert get(ticket).status_code == 303


def test_gateway_adds_no_rights_to_those_of_its_user(shop):
    web = "/apis/apps/v1/namespaces/default/deployments/web"
    with serving(shop.environment, "--as=jane") as own:
        _, text = call(own, "yaml", path=web)
        refusals = [
            call(own, "request", method="DELETE", path=web),
            call(own, "request", method="GET", path="/debug/etcd/members"),
            call(
                own, "request", method="GET", path="/api/v1/secrets", headers={"impersonate-user": "kubernetes-admin"}
            ),
            call(own, "review", path=web, opened=text, edited=text.replace("replicas: 1", "replicas: 2")),
            call(own, "processes"),
        ]
    assert [(kind, error["code"]) for kind, error in refusals] == [("error", 403)] * 5


@pytest.mark.parametrize(
    ("edit", "message"),
    [
        (lambda text: "", "exactly one object, not 0"),
        (lambda text: f"{text}---\n{text}", "exactly one object, not 2"),
        (lambda text: text.replace("name: web", "name: other"), "cannot be changed"),
        (lambda text: "just words", "error"),
    ],
)
def test_edit_that_is_not_the_opened_object_is_refused(address, edit, message):
    path = "/api/v1/namespaces/default/services/web"
    _, text = call(address, "yaml", path=path)
    kind, error = call(address, "review", path=path, opened=text, edited=edit(text))
    assert (kind, error["code"]) == ("error", 400)
    assert message in error["message"]


def test_create_checks_the_objects_of_a_namespace_that_the_text_defines(address, shop):
    def text(port):
        inside = {"name": "part", "namespace": "pasted"}
        objects = [
            {"kind": "Namespace", "metadata": {"name": "pasted"}},
            {"kind": "ConfigMap", "metadata": inside},
            {"kind": "Service", "metadata": inside, "spec": {"ports": [{"port": port}]}},
        ]
        return "\n".join(json.dumps({"apiVersion": "v1", **each}) for each in objects)

    kind, error = call(address, "create", text=text(99999), namespace="default")
    assert kind == "error"
    assert error["message"].startswith('nothing was created: Service "part" is invalid')
    assert call(address, "request", method="GET", path="/api/v1/namespaces/pasted")[1]["code"] == 404
    _, results = call(address, "create", text=text(80), namespace="default")
    call(address, "request", method="DELETE", path="/api/v1/namespaces/pasted")
    assert [(each["namespace"], each["error"]) for each in results] == [("", ""), ("pasted", ""), ("pasted", "")]


@pytest.mark.parametrize(
    ("path", "old", "new", "message"),
    [
        ("/apis/example.com/v1/namespaces/default/teapots/typo", "spec:", "spek:", 'unknown field "spek"'),
        (
            "/api/v1/namespaces/default/secrets/password",
            "type: Opaque",
            "type: Opaque\nstringData: {pin: 1234}",
            "stringData.pin must be a string, not a number; put it in quotes",
        ),
        (
            "/apis/apps/v1/namespaces/default/deployments/web",
            "- -c",
            "- 8080",
            "spec.template.spec.containers[0].command[1] must be a string, not a number; put it in quotes",
        ),
    ],
)
def test_edit_that_cannot_be_decoded_names_its_field_first(address, shop, path, old, new, message):
    shop.apply({"apiVersion": "example.com/v1", "kind": "Teapot", "metadata": {"name": "typo"}, "spec": {"cups": 1}})
    _, text = call(address, "yaml", path=path)
    _, error = call(address, "review", path=path, opened=text, edited=text.replace(old, new))
    shop.delete("teapot/typo")
    assert error["message"] == message


def test_description_leaves_labels_and_annotations_to_the_page(address):
    _, described = call(address, "describe", path="/apis/networking.k8s.io/v1/namespaces/default/ingresses/front")
    titles = {field["title"] for field in described["fields"]}
    assert titles & {"Rules", "Labels", "Annotations"} == {"Rules"}


def test_rollback_spares_a_newer_object_of_the_same_name(address):
    path = "/apis/apps/v1/namespaces/default/deployments/web"
    assert "created again" in call(address, "rollback", path=path, uid="earlier", revision=1)[1]["message"]


def test_tab_that_closes_amid_its_calls_disturbs_nothing(shop):
    with serving(shop.environment) as own:  # which checks that nothing is logged
        for _ in range(10):
            with connect(own) as connection:
                for number in range(50):
                    connection.send(json.dumps({"id": number, "call": "session"}))
                connection.shutdown()
        assert call(own, "session")[1]["server"] == shop.url


def test_busy_port_is_explained(shop):
    with socket.create_server(("127.0.0.1", 0)) as busy:
        command = [sys.executable, "-P", "-m", "minik8s.cli", "dashboard", f"--port={busy.getsockname()[1]}"]
        done = subprocess.run(command, env=shop.environment, capture_output=True, text=True, timeout=120, check=False)
    assert done.returncode == 1
    assert "address already in use; without --port" in done.stderr


def test_missing_libraries_are_explained(monkeypatch):
    monkeypatch.setitem(sys.modules, "nicegui", None)
    with pytest.raises(CliError, match="pip install 'nicegui"):
        libraries.locate()

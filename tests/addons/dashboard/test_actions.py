"""Each action in headless Chromium, with an administrator's rights and with fewer, and with hostile strings."""

import base64
import json
import re
import socket

import httpx
import pytest
from selenium.webdriver.common.keys import Keys

from tests.addons.dashboard.browser import serving
from tests.addons.dashboard.steps import MARKUP, config, deployment, paste, pod, replace_line
from tests.waiting import eventually

pytestmark = [pytest.mark.cluster, pytest.mark.binary("chromium", "chromedriver")]

WEB = "object/deployments.apps/default/web"
LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration"
#: Collects every message of the gateway in ``window.received``, from the page's next call on.
RECORD_GATEWAY = """
const send = WebSocket.prototype.send;
window.received = [];
WebSocket.prototype.send = function (message) {
  this.addEventListener("message", ({ data }) => window.received.push(new TextDecoder().decode(data)));
  WebSocket.prototype.send = send;
  this.send(message);
};
return import(`${location.pathname}gateway.js`).then(({ call }) => call("session"));
"""


def test_scale_restart_and_delete_change_the_cluster(browser, address, shop):
    shop.apply(deployment("toy", 0, pod("", "exec sleep infinity")))
    browser.open(address, "object/deployments.apps/default/toy")
    browser.click("Scale")
    assert browser.violations() == []
    browser.control("Replicas").send_keys(Keys.CONTROL, "a", Keys.NULL, "1", Keys.ENTER)
    browser.shows("1 desired | 1 updated | 1 total | 1 available")
    [first] = shop.list("pods", "app=toy")

    browser.click("Restart")
    browser.click("Restart", "dialog button")
    browser.shows("Restarting toy", within=".notices")
    shop.wait_for(f"pod/{first['metadata']['name']}", "delete", timeout=60)

    browser.click("Delete")
    browser.control("Cancel").send_keys(Keys.ESCAPE)
    browser.hides("cannot be undone", within="body")
    assert shop.get("deployment/toy")["spec"]["replicas"] == 1
    browser.click("Delete")
    browser.click("Delete", "dialog button")
    browser.shows("Deployments", within="h1")
    shop.wait_for("deployment/toy", "delete", timeout=60)


def test_node_is_cordoned_drained_and_uncordoned(browser, address, shop):
    """The node has no kubelet, so that the other tests keep their pods. Its pod stays Pending, and is deleted at once."""
    lodger = pod("lodger", "true")
    lodger["spec"] |= {"nodeName": "spare", "tolerations": [{"operator": "Exists"}]}
    shop.apply({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "spare"}}, lodger)
    try:
        browser.open(address, "object/nodes/-/spare")
        for verb, unschedulable in (("Cordon", True), ("Uncordon", None)):
            browser.click(verb)
            browser.click(verb, "dialog button")
            browser.shows(f"{verb}ed spare", within=".notices")
            assert shop.get("node/spare")["spec"].get("unschedulable") is unschedulable

        browser.click("Drain")
        browser.click("Drain", "dialog button")
        browser.shows("node/spare cordoned", "(use --force to override): default/lodger", within="dialog")
        assert browser.violations() == []
        assert shop.get("pod/lodger")["metadata"].get("deletionTimestamp") is None
        browser.find("dialog input").click()
        browser.click("Drain", "dialog button")
        browser.shows("node/spare drained", "Drained spare", within="dialog")
        browser.click("Close")
        assert "lodger" not in [each["metadata"]["name"] for each in shop.list("pods")]
    finally:
        browser.open(address, "list/nodes")
        shop.kubectl("delete", "pod/lodger", "node/spare", "--ignore-not-found")


def test_roll_back_restores_the_chosen_revision(browser, address, shop):
    for number in (1, 2, 3):
        shop.apply(deployment("versions", 0, pod("", f"echo version {number}")))
        eventually(lambda n=number: len(shop.list("replicasets", "app=versions")) == n, f"revision {number}")
    browser.open(address, "object/deployments.apps/default/versions")
    browser.click("Roll back")
    browser.shows("- - echo version 3 + - echo version 2", within="dialog")
    browser.find("dialog option[value='1']").click()
    browser.shows("+ - echo version 1", within="dialog")
    assert browser.violations() == []
    browser.click("Roll back", "dialog button")
    browser.shows("sh -c 'echo version 1'", within="[aria-label=Containers]")
    template = shop.get("deployment/versions")["spec"]["template"]
    assert template["metadata"]["labels"] == {"app": "versions"}
    shop.delete("deployment/versions")


def test_run_now_creates_a_job_that_its_cron_job_owns(browser, address, shop):
    browser.open(address, "object/cronjobs.batch/default/backup")
    browser.click("Run now")
    browser.click("Run now", "dialog button")
    browser.shows("backup-manual-", within="h1")
    name = browser.text("h1")
    metadata = shop.get(f"job/{name}")["metadata"]
    shop.delete(f"job/{name}")
    assert metadata["annotations"]["cronjob.kubernetes.io/instantiate"] == "manual"
    assert metadata["ownerReferences"][0]["uid"] == shop.get("cronjob/backup")["metadata"]["uid"]


def test_links_of_an_ingress_have_the_ports_in_its_status(browser, address, shop):
    paths = [{"path": "/", "pathType": "Prefix", "backend": {"service": {"name": "web", "port": {"number": 80}}}}]
    rules = [{"host": "ports.example", "http": {"paths": paths}}]
    spec = {"ingressClassName": "another", "rules": rules, "tls": [{"hosts": ["ports.example"]}]}
    shop.apply({"apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": {"name": "ports"}, "spec": spec})
    ports = [{"port": port, "protocol": "TCP"} for port in (8080, 8443)]
    status = {"status": {"loadBalancer": {"ingress": [{"ip": "127.0.0.1", "ports": ports}]}}}
    shop.kubectl("patch", "ingress/ports", "--subresource=status", "--type=merge", "-p", json.dumps(status))
    browser.open(address, "object/ingresses.networking.k8s.io/default/ports")
    browser.shows("http://ports.example:8080/")
    browser.shows("https://ports.example:8443/")
    shop.delete("ingress/ports")


def test_link_opens_the_application_through_a_forwarded_port(browser, address, shop):
    site = pod("site", "cd /tmp; echo welcome >index.html; exec python3 -m http.server 8085", labels={"app": "site"})
    site["spec"]["containers"][0] |= {
        "ports": [{"name": "http", "containerPort": 8085}],
        "readinessProbe": {"tcpSocket": {"port": 8085}, "periodSeconds": 1},
    }
    spec = {"selector": {"app": "site"}, "ports": [{"port": 80, "targetPort": "http"}]}
    shop.apply(site, {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "site"}, "spec": spec})
    browser.open(address, "object/ingresses.networking.k8s.io/default/front")
    browser.shows("http://shop.example/old", "No ingress controller has given it an address")
    assert browser.find(".links a").get_attribute("href") == "http://shop.example/"
    shop.wait_for("pod/site", "Ready", timeout=120)
    browser.open(address, "object/services/default/site")
    browser.shows("Port 80")
    browser.run("window.open = (url) => (window.opened = url)")  # a second tab would hide this one
    browser.click("Open by port-forward")
    url = browser.find(".links a").get_attribute("href")
    assert browser.run("return window.opened") == url
    assert httpx.get(url, trust_env=False, timeout=60).text == "welcome\n"
    assert browser.violations() == []
    browser.click("Stop forwarding")

    def is_closed():
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", httpx.URL(url).port)) != 0

    eventually(is_closed, "the port is closed")
    shop.delete("service/site")
    shop.delete("pod/site")


def test_logs_of_all_pods_are_merged_and_searched_and_saved_whole(browser, address, shop, tmp_path):
    shop.apply(deployment("chorus", 2, pod("", "printf 'needle \\377\\n'; seq -f 'hay %g' 1500; exec sleep infinity")))
    eventually(lambda: len(shop.list("pods", "app=chorus")) == 2, "two pods")
    names = [each["metadata"]["name"] for each in shop.list("pods", "app=chorus")]
    for name in names:
        shop.wait_for(f"pod/{name}", "Ready", timeout=120)
        eventually(
            lambda name=name: "hay 1500" in shop.kubectl("logs", name, "--tail=1"), "the whole output", interval=0.5
        )
    browser.open(address, "object/deployments.apps/default/chorus/logs")
    browser.shows(*(f"[{name}] hay 1500" for name in names), "The last 2,000 lines")
    assert "needle" not in browser.text()
    browser.control("Filter lines").send_keys("needle")
    browser.shows(*(f"[{name}] needle" for name in names), "2 matching lines.", "rotated away")

    def saved(name):
        browser.click("Download the log")
        return eventually(lambda: (tmp_path / f"{name}.log").read_bytes(), name, ignoring=(FileNotFoundError,))

    browser.driver.execute_cdp_cmd("Browser.setDownloadBehavior", {"behavior": "allow", "downloadPath": str(tmp_path)})
    lines = [b"needle \xff\n", *(b"hay %d\n" % number for number in range(1, 1501))]
    assert saved("chorus") == b"".join(f"[pod/{name}/main] ".encode() + line for name in names for line in lines)
    browser.find(f"option[value={names[1]}]").click()
    browser.shows("1 matching line")
    assert saved(names[1]) == b"".join(lines)
    shop.delete("deployment/chorus")


def test_crashing_init_container_has_its_restarts_its_log_and_its_definition(browser, address, shop):
    stuck = pod("stuck", "exec sleep infinity")
    secret = {"secretKeyRef": {"name": "password", "key": "word"}}
    stuck["spec"]["volumes"] = [{"name": "keys", "secret": {"secretName": "password"}}]
    stuck["spec"]["initContainers"] = [{**pod("", "echo no table; exit 3")["spec"]["containers"][0], "name": "migrate"}]
    stuck["spec"]["containers"][0] |= {
        "env": [{"name": "MODE", "value": "test"}, {"name": "WORD", "valueFrom": secret}],
        "volumeMounts": [{"name": "keys", "mountPath": "/keys", "readOnly": True}],
        "livenessProbe": {"httpGet": {"path": "/healthz", "port": 80}},
    }
    shop.apply(stuck)
    browser.open(address, "list/pods")
    eventually(lambda: re.search(r"stuck default Init:\S+ 0/1 [1-9]", browser.text("table")), "a restart", 120)
    browser.open(address, "object/pods/default/stuck/logs")
    browser.shows("no table", within="pre")
    browser.click("Summary")
    browser.shows(
        "Command sh -c 'exec sleep infinity'",
        "MODE=test WORD from key word of Secret password",
        "/keys from Secret password, read-only",
        "HTTP GET /healthz on port 80 after 0 s, every 10 s",
        within="[aria-label=Containers]",
    )
    assert "swordfish" not in browser.text()
    browser.click("Open the log")
    browser.shows("no table", within="[aria-label=Logs] pre")
    assert browser.control("Container").get_attribute("value") == "migrate"
    shop.delete("pod/stuck")


def test_yaml_edit_is_applied_only_after_its_diff(browser, address, shop):
    shop.apply(config("settings", colour="red", size="small"))
    browser.open(address, "object/configmaps/default/settings/yaml")
    browser.shows("colour: red")
    replace_line(browser, 3, "colour: blue: green")
    browser.click("Review changes")
    browser.shows("line 3", within=".failure")
    replace_line(browser, 3, "colour: blue")

    browser.click("Summary")
    browser.shows("colour red")
    browser.click("YAML")  # the edit has been kept
    browser.click("Review changes")
    browser.shows("- colour: red + colour: blue", within="dialog")
    assert browser.violations() == []
    assert shop.get("configmap/settings")["data"]["colour"] == "red"

    shop.apply(config("settings", colour="pink", size="large"))
    browser.click("Apply")
    browser.shows("changed meanwhile", "Conflict", "- colour: pink + colour: blue", within="dialog")
    assert shop.get("configmap/settings")["data"]["colour"] == "pink"
    browser.click("Cancel")
    browser.shows("Changed by somebody else since you began: data.colour, data.size")
    browser.click("Review changes")
    browser.shows('data.colour was "red", is now "pink", and would become "blue"', within=".conflicts")
    browser.click("Overwrite their change")
    browser.shows("Follows the cluster", "size: large")
    assert shop.get("configmap/settings")["data"] == {"colour": "blue", "size": "large"}


def test_yaml_edit_that_the_server_rejects_is_explained_and_can_be_discarded(browser, address, shop):
    shop.apply(config("typo", colour="red"))
    browser.open(address, "object/configmaps/default/typo/yaml")
    browser.shows("colour: red")
    replace_line(browser, 2, "dada:")
    browser.click("Review changes")
    browser.shows('unknown field "dada"', within=".failure")
    browser.click("Discard")
    browser.hides("dada")


def test_yaml_edit_outlasts_its_object_and_can_create_it_again(browser, address, shop):
    shop.apply(config("doomed", colour="red"))
    browser.open(address, "object/configmaps/default/doomed/yaml")
    browser.shows("colour: red", "Follows the cluster")
    replace_line(browser, 3, "colour: green")
    browser.shows("colour: green")
    shop.delete("configmap/doomed")
    browser.shows("was deleted while you were editing", "colour: green")
    shop.apply(config("doomed", colour="grey"))
    browser.shows("deleted and created again", "colour: green")
    shop.delete("configmap/doomed")
    browser.click("Create it again")
    browser.click("Create")
    browser.shows("ConfigMap doomed default Created", within=".results")
    assert shop.get("configmap/doomed")["data"] == {"colour": "green"}


def test_create_from_yaml_checks_every_object_before_it_creates_one(browser, address, shop):
    good = json.dumps(config("pasted", colour="red"))
    misspelt = good.replace('"data"', '"dada"')
    browser.open(address, "create")
    paste(browser, f"# two\n{good}\n---\n{misspelt}")
    browser.click("Create")
    browser.shows("nothing was created", 'unknown field "dada"', within=".failure")
    assert "pasted" not in shop.kubectl("get", "configmaps")
    paste(browser, f"# two\n{good}\n---\n{good}")
    browser.click("Create")
    browser.shows("pasted default Created", "already exists Not created", within=".results")
    assert browser.violations() == []
    paste(browser, "")
    assert shop.get("configmap/pasted")["data"] == {"colour": "red"}


def test_secret_reaches_the_page_only_when_a_key_is_revealed(browser, address, shop):
    marker = "marker-5d41402abc4b"
    encoded = base64.b64encode(marker.encode()).decode()
    secret = "object/secrets/default/vault"
    browser.open(address, "traces")
    browser.click("Switch on")
    browser.shows("Tracing is on")
    browser.open(address, "list/secrets")
    browser.shows("password")
    browser.run(RECORD_GATEWAY)
    metadata = {"name": "vault", "annotations": {"copy": f"dsn://{marker}", "owner": "billing"}}
    manifest = {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": {"pin": marker}}
    shop.kubectl("apply", "-f", "-", input=json.dumps(manifest))
    assert marker in shop.get("secret/vault")["metadata"]["annotations"][LAST_APPLIED]
    browser.shows("vault")
    views = {"": "Pods by node", "map": "shop.example", "list/events": "Reason", secret: "owner billing"}
    for route, text in {**views, f"{secret}/yaml": "Follows the cluster"}.items():
        browser.open(address, route)
        browser.shows(text)
    browser.shows("pin: (hidden, 19 bytes")
    replace_line(browser, 3, "pin: not base64")
    browser.click("Review changes")
    browser.shows("base64", within=".failure")
    replace_line(browser, 3, "pin: MTIzNA==")
    browser.click("Review changes")
    browser.shows("- pin: (hidden, 19 bytes", "+ pin: (hidden, 4 bytes", within="dialog")
    browser.click("Cancel")
    browser.click("Discard")
    browser.open(address, "traces")
    browser.click("Switch off")
    browser.shows("Tracing is off", "secrets/vault 422")
    browser.driver.find_element("partial link text", "secrets/vault 422").click()
    browser.shows("PATCH secrets/vault")
    received = browser.run("return window.received.join('')")
    assert LAST_APPLIED in received
    assert marker not in received
    assert encoded not in received

    browser.open(address, secret)
    browser.click("Reveal pin")
    browser.shows(marker, within=".secret")
    assert browser.violations() == []
    browser.click("Hide pin")
    browser.hides(marker)
    shop.delete("secret/vault")


def test_shell_runs_commands_and_logs_follow_their_output(browser, address, shop):
    shop.apply(pod("talker", "mkfifo /tmp/say; printf '\\033[32mfirst\\033[0m\\n'; while :; do cat /tmp/say; done"))
    shop.wait_for("pod/talker", "Ready", timeout=60)
    browser.open(address, "object/pods/default/talker/logs")
    browser.shows("first", within="pre span")
    shop.kubectl("exec", "talker", "--", "sh", "-c", "echo second >/tmp/say")
    browser.shows("first second", within="pre")
    browser.control("Filter lines").send_keys("sec")
    browser.hides("first", within="pre")

    browser.click("Shell")
    browser.find(".xterm-helper-textarea:focus")
    eventually(lambda: browser.text(".xterm-rows"), "a prompt")
    browser.press("echo $((6*7)) $(stty size)\n")
    rows = browser.run("return document.querySelector('.xterm-rows').children.length")
    browser.shows(f"42 {rows} ", within=".xterm-rows")
    browser.press("echo bytes=$(printf %s Grüße你好é", Keys.BACKSPACE, " | wc -c)\n")
    browser.shows("Grüße你好 | wc -c) bytes=13", within=".xterm-rows")
    assert browser.violations() == []
    browser.press("exit\n")
    browser.shows("The shell has ended")
    browser.press(Keys.SHIFT, Keys.TAB)
    assert browser.text(":focus") == "New shell"
    browser.press(Keys.ENTER)
    browser.hides("The shell has ended")

    def shell_runs():
        return "bash" in shop.kubectl("exec", "talker", "--", "sh", "-c", "cat /proc/[0-9]*/comm; true")

    eventually(shell_runs, "a new shell", interval=0.5)
    browser.open(address)
    eventually(lambda: not shell_runs(), "the shell ends with its view", interval=0.5)
    shop.delete("pod/talker")


def test_hostile_strings_stay_text(browser, address, shop):
    name = "<img id=planted src=x onerror=alert(1)>?#,=&"
    disguised = {"innerHTML": MARKUP, "__v_isVNode": True, "type": "img"}
    status = {
        "conditions": [{"type": MARKUP, "status": disguised, "message": disguised, "lastTransitionTime": 3}, None]
    }
    shop.apply(
        pod("hostile", 'printf "%s\\n" "$TEXT"; exit 1', annotations={"note": MARKUP}),
        {"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "Role", "metadata": {"name": name}},
        {"apiVersion": "example.com/v1", "kind": "Teapot", "metadata": {"name": "hostile"}, "spec": {"tea": MARKUP}, "status": status},
        {"apiVersion": "v1", "kind": "Event", "metadata": {"name": "hostile"}, "reason": "<b id=planted>", "message": MARKUP,
         "involvedObject": {"kind": "Teapot", "apiVersion": "example.com/v1", "namespace": "default", "name": "hostile"}},
    )  # fmt: skip
    places = [
        ("object/pods/default/hostile", ".keyed"),
        ("object/pods/default/hostile", ".diagnosis"),
        ("object/pods/default/hostile/logs", "pre"),
        ("list/teapots.example.com", "table"),
        ("object/teapots.example.com/default/hostile", "[aria-label=Conditions]"),
        ("object/teapots.example.com/default/hostile", "[aria-label=Events]"),
        ("object/teapots.example.com/default/hostile/yaml", ".editor"),
    ]
    for route, selector in places:
        browser.open(address, route)
        browser.shows(MARKUP, within=selector)
        assert not browser.run("return document.querySelector('#planted, main img, main script')"), route
    browser.open(address, "list/roles.rbac.authorization.k8s.io")
    browser.click(name)
    browser.click("Delete")
    browser.shows(name, within="dialog")
    assert not browser.run("return document.querySelector('#planted')")
    browser.click("Delete", "dialog button")
    eventually(lambda: not shop.list("roles"), "the Role with that name is deleted")
    shop.delete("pod/hostile")
    shop.delete("teapot/hostile")


def test_user_with_view_rights_reads_workloads_and_nothing_more(browser, address, shop):
    with serving(shop.environment, "--as=jane") as own:
        browser.open(own)
        browser.shows("jane", within="header")
        browser.shows("You may not list them", "findings")
        browser.open(own, f"{WEB}/logs")
        browser.shows("Read-only", "listening")
        browser.hides("Shell")
        assert not {"Scale", "Restart", "Roll", "Delete"} & set(browser.text("button").split())
        browser.open(own, f"{WEB}/yaml")
        browser.shows("You may read this object, but not change it", "kind: Deployment")
        browser.open(own, f"{WEB}/shell")
        browser.shows('User "jane" cannot', "pods/exec")
        browser.open(own, "object/serviceaccounts/default/default")
        browser.shows("Only the object's own fields are shown", "secrets is forbidden")
        browser.open(own, "create")
        paste(browser, json.dumps(config("refused")))
        browser.shows("You may not create configmaps in namespace default", within=".failure")
        assert not browser.find("button.primary").is_enabled()
        paste(browser, "")
        browser.open(own, "list/secrets")
        browser.shows("You may not see Secrets")
        browser.open(own, "controlplane")
        browser.shows("You may not see the store's members", "You may not see leases", "You may not see the processes")
        assert browser.violations() == []
        browser.fetched()
    browser.shows("Disconnected", "run it again", within="header")
    browser.open(address)
    assert [message for message in browser.console() if "WebSocket connection" not in message] == []


def test_user_of_one_namespace_starts_in_it(browser, address, shop):
    with serving(shop.environment, "--as=tenant") as own:
        browser.open(own, "map")
        browser.shows("shop.example", "node-1")
        assert browser.control("Namespace").get_attribute("value") == "default"
        browser.open(address)

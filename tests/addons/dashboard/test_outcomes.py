"""In headless Chromium: an action reaches the target that is shown, and the page reports only what has happened."""

import contextlib
import json
import signal
from pathlib import Path

import pytest
from selenium.webdriver.common.keys import Keys

from tests.addons.dashboard.browser import with_ticket
from tests.addons.dashboard.steps import config, deployment, pod, replace_line
from tests.waiting import eventually

pytestmark = [pytest.mark.cluster, pytest.mark.binary("chromium", "chromedriver")]

SHOP = Path(__file__).parents[3] / "examples/05-shop.yaml"
IDLE = pod("", "exec sleep infinity")
RECORD_NOTICES = """
const box = document.querySelector(".notices");
window.notices = "";
new MutationObserver(() => (notices += box.innerText)).observe(box, { childList: true, characterData: true, subtree: true });
"""


@contextlib.contextmanager
def paused(cluster, *names):
    for name in names:
        cluster.kill(name, signal.SIGSTOP)
    try:
        yield
    finally:
        for name in names:
            cluster.kill(name, signal.SIGCONT)
    eventually(lambda: cluster.status().healthy, "the cluster has recovered", 120)


def shell_answers(browser, name):
    """Check that the terminal has a shell in the pod of this name."""
    browser.find(".xterm-helper-textarea:focus")
    eventually(lambda: browser.text(".xterm-rows"), "a prompt")
    browser.press("echo in=$HOSTNAME.\n")
    browser.shows(f"in={name}.", within=".xterm-rows")


def test_shell_ends_with_its_pod_and_moves_only_when_asked(browser, address, shop):
    def running():
        return [each["metadata"]["name"] for each in shop.list("pods", "app=host") if each["status"].get("podIP")]

    shop.apply(deployment("host", 1, IDLE))
    shop.wait_for("deployment/host", "Available", timeout=120)
    [first] = running()
    browser.open(address, "object/deployments.apps/default/host/shell")
    shell_answers(browser, first)
    shop.delete(f"pod/{first}")
    [second] = eventually(lambda: set(running()) - {first}, "another pod", 120)
    shop.wait_for(f"pod/{second}", "Ready", timeout=120)
    browser.shows("The shell has ended", second, f"in={first}.")
    assert browser.control("Pod").get_attribute("value") == first
    browser.click("New shell")
    browser.hides(first)
    shell_answers(browser, second)
    shop.delete("deployment/host")


def test_shell_does_not_open_in_a_newer_pod_of_the_same_name(browser, address, shop):
    twin = pod("twin", "exec sleep infinity")
    shop.apply(twin)
    shop.wait_for("pod/twin", "Ready", timeout=120)
    browser.open(address, "object/pods/default/twin/shell")
    shell_answers(browser, "twin")
    shop.delete("pod/twin")
    browser.shows("There is no Pod")
    shop.apply(twin)
    browser.shows("Running", "The shell has ended")
    assert not browser.run("return document.querySelector('.xterm')")
    browser.click("New shell")
    shell_answers(browser, "twin")
    shop.delete("pod/twin")


def test_request_that_was_sent_offers_no_cancel_and_holds_up_no_other_dialog(browser, address, shop):
    shop.apply(deployment("slow", 0, IDLE))
    browser.open(address, "object/deployments.apps/default/slow")
    browser.control("Delete")
    browser.click("Scale")
    field = browser.control("Replicas")
    with paused(shop, "apiserver-0"):
        field.send_keys(Keys.CONTROL, "a", Keys.NULL, "1", Keys.ENTER)
        browser.shows("does not take it back", within="dialog")
        assert browser.text("dialog button") == "Close Scale"
        browser.click("Close")
        browser.click("Delete")
        browser.shows("Cancel Delete", within="dialog button")
        assert browser.find("dialog .danger").get_attribute("aria-busy") == "false"
        browser.run(RECORD_NOTICES)
    eventually(lambda: "slow now asks for 1 replica" in browser.run("return notices"), "the outcome")
    assert "cannot be undone" in browser.text("dialog")
    shop.delete("deployment/slow")


def test_dialog_ends_with_its_view_and_a_discarded_edit_opens_none(browser, address, shop):
    shop.apply(config("spared", colour="red"))
    browser.open(address, "list/configmaps")
    browser.click("spared")
    browser.click("Delete")
    browser.shows("cannot be undone", within="dialog")
    browser.driver.back()
    browser.hides("cannot be undone", within="body")

    browser.open(address, "object/configmaps/default/spared/yaml")
    browser.shows("colour: red", "Follows the cluster")
    replace_line(browser, 3, "colour: blue")
    with paused(shop, "apiserver-0"):
        browser.click("Review changes")
        browser.click("Discard")
    browser.find("button.primary[aria-busy=false]")
    assert browser.text("dialog") == ""
    shop.delete("configmap/spared")


@pytest.mark.parametrize("verb", ["Scale", "Restart"])
def test_dialog_spares_a_newer_object_of_the_same_name(browser, address, shop, verb):
    name = f"reborn-{verb.lower()}"
    shop.apply(deployment(name, 0, IDLE))
    browser.open(address, f"object/deployments.apps/default/{name}")
    browser.click(verb)
    browser.control(verb, "dialog button")
    shop.delete(f"deployment/{name}")
    shop.apply(deployment(name, 0, IDLE))
    if verb == "Scale":
        browser.control("Replicas").send_keys("1")
    browser.click(verb, "dialog button")
    browser.find("dialog .failure")
    spec = shop.get(f"deployment/{name}")["spec"]
    assert (spec["replicas"], spec["template"]["metadata"].get("annotations")) == (0, None)
    shop.delete(f"deployment/{name}")


def test_object_with_a_finalizer_is_terminating_until_it_is_gone(browser, address, shop):
    shop.apply({**config("held"), "metadata": {"name": "held", "finalizers": ["example.com/hold"]}})
    browser.open(address, "object/configmaps/default/held")
    browser.click("Delete")
    browser.click("Delete", "dialog button")
    browser.shows("held is terminating", "example.com/hold", within=".notices")
    browser.shows("It is being deleted. It stays until its finalizers are removed: example.com/hold.")
    browser.open(address, "list/configmaps")
    browser.shows("held Terminating", within="table")
    shop.kubectl("patch", "configmap/held", "--type=merge", "-p", '{"metadata": {"finalizers": null}}')
    browser.hides("held", within="table")


def test_restart_says_what_keeps_the_pods_from_being_replaced(browser, address, shop):
    manual = {**deployment("manual", 1, IDLE), "kind": "StatefulSet"}
    manual["spec"]["updateStrategy"] = {"type": "OnDelete"}
    halted = deployment("halted", 0, IDLE)
    halted["spec"]["paused"] = True
    shop.apply(manual, halted)
    browser.open(address, "object/statefulsets.apps/default/manual")
    browser.click("Restart")
    browser.click("Restart", "dialog button")
    browser.shows("Changed the template of manual", "only when you delete it", within=".notices")
    browser.open(address, "object/deployments.apps/default/halted")
    browser.shows("Paused")
    browser.click("Restart")
    browser.shows("mk8s rollout resume deployment/halted -n default", within="dialog")
    assert browser.text("dialog button") == "Close"
    shop.delete("statefulset/manual")
    shop.delete("deployment/halted")


def test_log_tells_waiting_failed_and_empty_apart(browser, address, shop):
    shop.apply(
        pod("mute", "exec sleep infinity"), pod("long", "seq 8000; printf '%40000s\\n' end; exec sleep infinity")
    )
    for name in ("mute", "long"):
        shop.wait_for(f"pod/{name}", "Ready", timeout=120)
    eventually(lambda: "end" in shop.kubectl("logs", "long", "--tail=1"), "the whole output", interval=0.5)
    browser.open(address, "object/pods/default/mute/logs")
    browser.shows("The log has no lines")
    with paused(shop, "kubelet-node-1"):
        browser.open(address, "object/pods/default/long/logs")
        browser.shows("Loading the log")

        def has_failed():
            text = browser.text()
            assert "no lines" not in text
            return "Cannot load the log" in text

        eventually(has_failed, "an error", 120, interval=0.5)
    browser.shows("7999 8000", "The last 99")
    shop.delete("pod/mute")
    shop.delete("pod/long")


def test_drain_keeps_its_newest_line_in_sight_and_can_be_stopped(browser, address, shop):
    """The node has no kubelet, so the test reports its pods as running."""
    names = [f"guarded-{number}" for number in range(12)]
    pods = [pod(name, "true", labels={"app": "guarded"}) for name in names]
    for each in pods:
        each["spec"] |= {"nodeName": "idle", "tolerations": [{"operator": "Exists"}]}
    spec = {"minAvailable": 99, "selector": {"matchLabels": {"app": "guarded"}}}
    budget = {"apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": {"name": "guarded"}, "spec": spec}
    shop.apply({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "idle"}}, budget, *pods)
    try:
        running = json.dumps({"status": {"phase": "Running"}})
        shop.kubectl("patch", "pods", *names, "--subresource=status", "--type=merge", "-p", running)
        browser.open(address, "object/nodes/-/idle")
        browser.click("Drain")
        browser.find("dialog input").click()
        browser.click("Drain", "dialog button")
        at_end = """const box = document.querySelector(".drain");
            return box?.scrollTop > 0 && box.scrollTop + box.clientHeight >= box.scrollHeight - 2"""
        eventually(lambda: browser.run(at_end), "the box has scrolled to its end")
        browser.click("Stop")
        browser.shows("Stopped draining idle", within=".notices")
        assert len(shop.list("pods", "app=guarded")) == len(names)
    finally:
        browser.open(address, "list/nodes")
        shop.kubectl("delete", "pods,poddisruptionbudgets", *names, "guarded", "--ignore-not-found")
        shop.delete("node/idle")


def test_list_has_the_servers_readiness_and_label_selectors(browser, address, shop):
    plain = pod("plain", "exec sleep infinity", labels={"team": "red2"})
    meshed = pod("meshed", "exec sleep infinity", labels={"team": "red"})
    unready = {"name": "mesh", "restartPolicy": "Always", "readinessProbe": {"tcpSocket": {"port": 1}}}
    meshed["spec"]["initContainers"] = [IDLE["spec"]["containers"][0] | unready]
    shop.apply(plain, meshed)
    browser.open(address, "list/pods")
    browser.shows("meshed default Not ready 1/2", within="table")
    for text, names in {
        "team=red": "meshed",
        "team in (red, red2)": "meshed plain",
        "team!=red plain": "plain",
    }.items():
        browser.control("Filter").send_keys(Keys.CONTROL, "a", Keys.NULL, text)
        eventually(lambda names=names: browser.text("td.name") == names, f"{text} finds {names}")
    shop.delete("pod/plain")
    shop.delete("pod/meshed")


def test_custom_resource_is_scaled_by_its_scale_path(browser, address, shop):
    version = {
        "name": "v1", "served": True, "storage": True,
        "schema": {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}},
        "subresources": {"scale": {"specReplicasPath": ".spec.size", "statusReplicasPath": ".status.size"}},
    }  # fmt: skip
    names = {"kind": "Herd", "plural": "herds"}
    shop.apply({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": {"name": "herds.example.com"},
        "spec": {"group": "example.com", "scope": "Namespaced", "names": names, "versions": [version]},
    })  # fmt: skip
    goats = {"metadata": {"name": "goats"}, "spec": {"size": 3, "replicas": 7}}
    shop.apply({"apiVersion": "example.com/v1", "kind": "Herd", **goats})
    browser.open(address, "object/herds.example.com/default/goats")
    browser.click("Scale")
    assert browser.control("Replicas").get_attribute("value") == "3"
    browser.press(Keys.CONTROL, "a", Keys.NULL, "4", Keys.ENTER)
    browser.shows("goats now asks for 4 replicas", within=".notices")
    assert shop.get("herd/goats")["spec"] == {"size": 4, "replicas": 7}
    browser.open(address, "list/nodes")
    shop.delete("crd/herds.example.com")


def test_shop_opens_through_its_ingress_with_its_prices(browser, address, shop):
    def has_prices():
        """The Ingress answers 503 until it knows the pods."""
        return browser.text("h1").startswith("The shop") and '"apples": 3' in eventually(prices, "an answer")

    def prices():
        return browser.text("#prices")

    with shop.fresh_namespace("shop") as namespace:
        shop.kubectl("apply", "-n", namespace, "-f", "-", input=SHOP.read_text().replace("shop.example", "own.example"))
        for name in ("shop", "prices"):
            shop.wait_for(f"deployment/{name}", "Available", timeout=120)
        browser.open(address, f"object/ingresses.networking.k8s.io/{namespace}/shop")
        browser.run("window.open = () => {}")  # a second tab would hide this one, so the test opens it
        browser.click("Open through the Ingress")
        browser.control("Stop forwarding")
        url = browser.find(".links p:last-child a").get_attribute("href")
        assert url.startswith("http://127.0.0.1:")
        dashboard = browser.driver.current_window_handle
        browser.driver.switch_to.new_window("tab")
        try:
            eventually(lambda: browser.driver.get(url) or has_prices(), "the prices", interval=0.5)
            assert "The shop, served by shop-" in browser.text("h1")
        finally:
            browser.driver.close()
            browser.driver.switch_to.window(dashboard)
        browser.click("Stop forwarding")
    assert [message for message in browser.console() if url not in message] == []  # the shop has no icon


def test_browser_that_gets_the_ticket_shows_the_overview(browser, address, shop, tmp_path):
    with with_ticket(shop.environment, tmp_path) as (own, ticket):
        browser.driver.get(ticket)
        browser.shows("Pods by node", "node-1")
        assert browser.driver.current_url == own
        browser.open(address)


def test_control_plane_shows_that_there_is_no_quorum(browser, address, shop):
    browser.open(address, "controlplane")
    browser.shows("3 of 3 up")
    with paused(shop, "etcd-1", "etcd-2"):
        browser.shows("No quorum: 1 of 3 up, 2 needed", "etcd-1 Paused", "etcd-2 Unreachable")
        browser.shows("The API server", within=".banner")
        assert "[+]" not in browser.text("header")
    browser.shows("3 of 3 up")
    browser.shows("Live", within="header")

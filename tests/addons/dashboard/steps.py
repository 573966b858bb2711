"""Objects and keystrokes that the tests of the dashboard's actions share."""

from selenium.webdriver.common.keys import Keys

from tests.waiting import eventually

MARKUP = "<img id=planted src=x onerror=alert(1)><script>alert(2)<\\/script>{{7*7}}"
PASTE = """
const clipboardData = new DataTransfer();
clipboardData.setData("text/plain", arguments[0]);
document.activeElement.dispatchEvent(new ClipboardEvent("paste", { clipboardData, bubbles: true }));
"""


def pod(name, script, **metadata):
    container = {
        "name": "main",
        "image": "mk8s.local/host",
        "command": ["sh", "-c", script],
        "env": [{"name": "TEXT", "value": MARKUP}],
    }
    spec = {"terminationGracePeriodSeconds": 0, "containers": [container]}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, **metadata}, "spec": spec}


def deployment(name, replicas, of):
    template = {"metadata": {"labels": {"app": name}}, "spec": of["spec"]}
    spec = {"replicas": replicas, "selector": {"matchLabels": {"app": name}}, "template": template}
    return {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name}, "spec": spec}


def config(name, **data):
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": data}


def replace_line(browser, number, text):
    """Type over a line of the editor, keeping its indentation."""
    browser.find(".cm-content").click()
    browser.press(Keys.CONTROL, Keys.HOME)
    browser.press(*[Keys.DOWN] * (number - 1), Keys.END, Keys.SHIFT, Keys.HOME)
    browser.press(text)


def paste(browser, text):
    """Replace the editor's text."""
    eventually(lambda: browser.find(".cm-content").is_displayed(), "the editor")
    browser.find(".cm-content").click()
    browser.press(Keys.CONTROL, "a", Keys.NULL, Keys.DELETE)
    browser.run(PASTE, text)

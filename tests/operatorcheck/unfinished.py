"""An operator on the official client that never finishes: it ``raises``, or ``waits`` for its Pod to label itself."""

import logging
import sys
import time

from kubernetes import client, config

WIDGETS = ("example.com", "v1", "default", "widgets")


def main(habit):
    settings = client.Configuration()
    config.load_incluster_config(settings)
    settings.host = "https://kubernetes.default.svc"  # as kopf's own login does
    api = client.ApiClient(settings)
    core = client.CoreV1Api(api)
    custom = client.CustomObjectsApi(api)
    while not (widgets := custom.list_namespaced_custom_object(*WIDGETS)["items"]):
        time.sleep(0.02)

    while habit == "raises":
        try:
            print(widgets[0]["spec"]["size"])
        except KeyError:
            logging.getLogger("widgets").exception("will retry")
        time.sleep(0.1)

    custom.replace_namespaced_custom_object_status(*WIDGETS, "a", {**widgets[0], "status": {"phase": "Creating"}})
    volumes = [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]
    spec = {"containers": [{"name": "db", "image": "db"}], "volumes": volumes}
    core.create_namespaced_pod("default", {"metadata": {"name": "a"}, "spec": spec})
    while not core.list_namespaced_pod("default", label_selector="role=leader").items:
        time.sleep(0.1)


if __name__ == "__main__":
    main(sys.argv[1])

"""Objects for the simulation's tests."""

from pathlib import Path

from minik8s.api import hollow


def template(app, **behavior):
    annotations = {hollow.PREFIX + name.replace("_", "-"): value for name, value in behavior.items()}
    container = {"name": "main", "image": "mk8s.local/host", "command": ["sleep", "3600"]}
    spec = {"containers": [container], "terminationGracePeriodSeconds": 1}
    return {"metadata": {"labels": {"app": app}, "annotations": annotations}, "spec": spec}


def workload(kind, name, replicas, **behavior):
    spec = {"replicas": replicas, "selector": {"matchLabels": {"app": name}}, "template": template(name, **behavior)}
    return {"apiVersion": "apps/v1", "kind": kind, "metadata": {"name": name}, "spec": spec}


def cronjob(name, schedule, zone):
    pod = template(name)
    pod["spec"]["restartPolicy"] = "Never"
    spec = {"schedule": schedule, "timeZone": zone, "successfulJobsHistoryLimit": 20}
    spec["jobTemplate"] = {"spec": {"template": pod}}
    return {"apiVersion": "batch/v1", "kind": "CronJob", "metadata": {"name": name}, "spec": spec}


def configmap(name, **data):
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": data}


EXAMPLE = Path(__file__).parents[2] / "examples/10-simulation.yaml"

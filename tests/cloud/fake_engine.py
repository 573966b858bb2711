"""A fake Docker engine behind the cloud provider."""

import io
import tarfile

from minik8s.cloud.docker import DockerCloud

OWN = {"Image": "sha256:1", "Config": {"Image": "ours"}, "NetworkSettings": {"Networks": {"cluster": {}}}}


class FakeEngine:
    def __init__(self):
        self.configs = {}
        self.backends = {}
        self.created = 0

    def containers(self, all, filters):
        def matches(labels):
            return {*filters["label"]} <= {*labels, *(f"{name}={value}" for name, value in labels.items())}

        found = [(id, config["Labels"]) for id, config in self.configs.copy().items() if matches(config["Labels"])]
        return [{"Id": id, "State": "running", "Labels": labels} for id, labels in found]

    def create_container_from_config(self, config, name):
        self.configs[name] = config
        self.created += 1
        return {"Id": name}

    def put_archive(self, id, path, data):
        with tarfile.open(fileobj=io.BytesIO(data)) as archive:
            self.backends[id] = archive.extractfile("backends").read().decode().split()

    def start(self, id):
        pass

    def inspect_container(self, id):
        return {"Config": self.configs[id], **self.configs[id]}

    def remove_container(self, id, force, v=False):
        del self.configs[id]


def cloud(engine):
    return DockerCloud(engine, OWN, "10.98.0.128/25", "10.98.0.0/24")


def service(name="web", **spec):
    ports = [{"port": 53, "protocol": "UDP", "nodePort": 30053}]
    return {"metadata": {"namespace": "default", "name": name}, "spec": {"ports": ports, **spec}}


def nodes(*addresses):
    return [{"status": {"addresses": [{"type": "InternalIP", "address": address}]}} for address in addresses]

"""The objects that this API server creates in a new cluster and kube-apiserver does not: our components' roles, the
default classes and the DNS Service. ``mk8s up`` creates them when it runs kube-apiserver instead.

``python -m minik8s.apiserver.poststarthooks.additions CLASS [DNS_ADDRESS]`` prints them as a JSON list.
"""

import sys

import orjson

from minik8s.apimachinery.meta import Object
from minik8s.apiserver.authorization.components import BINDINGS, ROLES
from minik8s.apiserver.poststarthooks import bootstrap
from minik8s.apiserver.poststarthooks.rbac import binding_object, role_object


def objects(default_class: str, dns_address: str = "") -> list[Object]:
    defaults = bootstrap.default_classes(default_class, default_class)
    if dns_address:
        defaults.append(bootstrap.dns_service_object(dns_address))
    return [*defaults, *map(role_object, ROLES), *map(binding_object, BINDINGS)]


if __name__ == "__main__":
    sys.stdout.buffer.write(orjson.dumps(objects(*sys.argv[1:])))

"""Computes a pod's hostname and the contents of its /etc/hosts and /etc/resolv.conf.

Upstream: ``GetPodDNS`` in ``pkg/kubelet/network/dns``.
"""

from dataclasses import dataclass, replace
from pathlib import Path

from minik8s.apimachinery import v1
from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.container import spec
from minik8s.kubelet.criapi import DNSConfig
from minik8s.net import resolvconf

_MAX_LABEL = 63
#: What C libraries read from resolv.conf.
_MAX_SERVERS = 3
_MAX_SEARCHES = 32
_MAX_SEARCH = 253
_MAX_SEARCH_LINE = 2048
_HOSTS = """# Kubernetes-managed hosts file.
127.0.0.1\tlocalhost
::1\tlocalhost ip6-localhost ip6-loopback
fe00::0\tip6-localnet
fe00::0\tip6-mcastprefix
fe00::1\tip6-allnodes
fe00::2\tip6-allrouters
"""


@dataclass(frozen=True, slots=True)
class ClusterDns:
    """The node's DNS settings: ``--cluster-dns``, ``--cluster-domain`` and ``--resolv-conf``."""

    servers: tuple[str, ...] = ()
    domain: str = "cluster.local"
    resolv_conf: str = "/etc/resolv.conf"


def hostname(pod: v1.Pod) -> str:
    """Return the pod's short hostname: ``hostnameOverride``, ``hostname`` or name, cut to a DNS label's length."""
    name = pod["spec"].get("hostnameOverride") or pod["spec"].get("hostname") or pod["metadata"]["name"]
    return name[:_MAX_LABEL].rstrip("-.")


def domain(pod: v1.Pod, cluster_domain: str) -> str:
    """Return the pod's DNS domain under its headless Service, or "" without ``spec.subdomain``."""
    subdomain = pod["spec"].get("subdomain")
    if not subdomain or "hostnameOverride" in pod["spec"]:
        return ""
    return f"{subdomain}.{pod['metadata']['namespace']}.svc.{cluster_domain}"


def kernel_hostname(pod: v1.Pod, cluster_domain: str, node_name: str) -> str:
    """Return the hostname that the pod's containers see."""
    if spec.is_host_network(pod):
        return node_name
    name = hostname(pod)
    pod_domain = domain(pod, cluster_domain)
    if pod["spec"].get("setHostnameAsFQDN") and pod_domain:
        return f"{name}.{pod_domain}"
    return name


def hosts_file(pod: v1.Pod, ips: list[str], cluster_domain: str) -> str:
    """Return the text of the pod's /etc/hosts: the fixed entries, its own addresses and its ``hostAliases``."""
    text = _HOSTS
    name = hostname(pod)
    pod_domain = domain(pod, cluster_domain)
    for ip in ips:
        text += f"{ip}\t{name}.{pod_domain}\t{name}\n" if pod_domain else f"{ip}\t{name}\n"
    return text + _alias_entries(pod)


def host_network_hosts_file(pod: v1.Pod, node_hosts: str) -> str:
    """Return the text of a hostNetwork pod's /etc/hosts: the node's, and the pod's ``hostAliases``."""
    return f"# Kubernetes-managed hosts file (host network).\n{node_hosts}{_alias_entries(pod)}"


def _alias_entries(pod: v1.Pod) -> str:
    aliases = pod["spec"].get("hostAliases") or []
    text = "\n# Entries added by HostAliases.\n" if aliases else ""
    for alias in aliases:
        hostnames = "\t".join(alias.get("hostnames") or [])
        text += f"{alias['ip']}\t{hostnames}\n"
    return text


def write_hosts(path: Path, text: str) -> None:
    """Write ``text`` to a hosts file unless it already has that content.

    The file is rewritten in place, since containers bind-mount it. Its size is compared before it is read, because a
    container may have made it huge.
    """
    data = text.encode()
    if path.exists() and path.stat().st_size == len(data) and path.read_bytes() == data:
        return
    path.write_bytes(data)
    path.chmod(0o644)


def _directives(path: str) -> list[list[str]]:
    """Return the words of each line of a resolv.conf; none if there is no such file."""
    try:
        lines = Path(path).read_text(errors="replace").splitlines() if path else []
    except OSError:
        return []
    return [words for line in lines if (words := line.split())]


def check_resolv_conf(path: str) -> None:
    """Raise RuntimeServiceError if the host's resolv.conf is malformed. As upstream, no pod then gets a sandbox."""
    if ["nameserver"] in _directives(path):
        raise RuntimeServiceError(f"nameserver list is empty: remove the nameserver line without an address in {path}")


def host_dns(path: str) -> DNSConfig:
    """Parse the host's resolv.conf. An empty ``path`` gives an empty configuration."""
    config = DNSConfig()
    for keyword, *values in _directives(path):
        if keyword == "nameserver":
            config.servers += values[:1]
        elif keyword == "search":  # systemd-resolved writes "search ."
            config.searches = [value.removesuffix(".") for value in values if value != "."]
        elif keyword == "options":
            config.options = _last_of_each([*config.options, *values])
    return config


def is_cluster_first(pod: v1.Pod) -> bool:
    """Return whether the pod's ``dnsPolicy`` asks for the cluster's DNS."""
    policy = pod["spec"].get("dnsPolicy") or "ClusterFirst"
    return policy == "ClusterFirstWithHostNet" or (policy == "ClusterFirst" and not spec.is_host_network(pod))


def pod_dns(pod: v1.Pod, cluster: ClusterDns) -> DNSConfig:
    """Return the pod's DNS configuration by ``dnsPolicy``.

    As upstream, ClusterFirst falls back to Default without a cluster DNS.
    """
    if pod["spec"].get("dnsPolicy") == "None":
        config = DNSConfig()
    elif is_cluster_first(pod) and cluster.servers:
        host = host_dns(cluster.resolv_conf)
        namespace = pod["metadata"]["namespace"]
        own = [f"{namespace}.svc.{cluster.domain}", f"svc.{cluster.domain}", cluster.domain] if cluster.domain else []
        searches = [*own, *host.searches]
        config = DNSConfig(list(cluster.servers), list(dict.fromkeys(searches)), ["ndots:5"])
    elif not cluster.resolv_conf:
        config = DNSConfig(["127.0.0.1"], ["."])  # what a resolver does without a configuration
    else:
        config = host_dns(cluster.resolv_conf)
        if cluster.servers and not spec.is_host_network(pod):
            config.servers = _reachable(config.servers, cluster)
    return _merge_dns_config(config, pod["spec"].get("dnsConfig") or {})


def within_limits(config: DNSConfig) -> tuple[DNSConfig, list[str]]:
    """Return the configuration without what a resolver would not read, and a warning for each list that was cut."""
    servers = config.servers[:_MAX_SERVERS]
    searches = [search for search in config.searches[:_MAX_SEARCHES] if len(search) <= _MAX_SEARCH]
    while len(" ".join(searches)) > _MAX_SEARCH_LINE:
        searches.pop()
    warnings = []
    if servers != config.servers:
        warnings.append(
            "Nameserver limits were exceeded, some nameservers have been omitted, "
            f"the applied nameserver line is: {' '.join(servers)}"
        )
    if searches != config.searches:
        warnings.append(
            "Search Line limits were exceeded, some search paths have been omitted, "
            f"the applied search line is: {' '.join(searches)}"
        )
    return replace(config, servers=servers, searches=searches), warnings


def _reachable(servers: list[str], cluster: ClusterDns) -> list[str]:
    """Return the host's nameservers without loopback addresses, which in a pod's network namespace would be the pod
    itself.

    If none is left, return the upstream servers of systemd-resolved (as kubeadm configures), or else the cluster's
    DNS servers, which forward to the host's.
    """
    reachable = [server for server in servers if not resolvconf.is_loopback(server)]
    if not reachable and resolvconf.STUB in servers:
        upstreams = resolvconf.nameservers(resolvconf.BEHIND_STUB)
        reachable = [server for server in upstreams if not resolvconf.is_loopback(server) and ":" not in server]
    return reachable or list(cluster.servers)


def _merge_dns_config(base: DNSConfig, dns_config: v1.PodDNSConfig) -> DNSConfig:
    """Append the pod's ``dnsConfig`` to ``base``. An option replaces the one of the same name."""
    options = list(base.options)
    for option in dns_config.get("options") or []:
        value = option.get("value")
        options.append(f"{option['name']}:{value}" if value else option["name"])
    return DNSConfig(
        list(dict.fromkeys([*base.servers, *(dns_config.get("nameservers") or [])])),
        list(dict.fromkeys([*base.searches, *(dns_config.get("searches") or [])])),
        _last_of_each(options),
    )


def _last_of_each(options: list[str]) -> list[str]:
    """Return resolver options, such as ``ndots:5``, with only the last value of each."""
    return list({option.partition(":")[0]: option for option in options}.values())

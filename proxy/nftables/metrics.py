"""The additional Prometheus metrics of the nftables mode, under upstream's names."""

from prometheus_client import Counter

sync_failures = Counter("kubeproxy_sync_proxy_rules_nftables_sync_failures", "Cumulative proxy nftables sync failures")
cleanup_failures = Counter(
    "kubeproxy_sync_proxy_rules_nftables_cleanup_failures", "Cumulative proxy nftables cleanup failures"
)

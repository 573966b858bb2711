"""What the proxy, which enforces NetworkPolicies, shares with the kubelet, the API server and the diagnosis."""

#: The way out for a cluster that cannot enforce them.
SWITCH_OFF = "To run pods without their NetworkPolicies, put addons: {networkPolicies: false} in the cluster file"

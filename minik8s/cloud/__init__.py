"""The cloud-controller-manager: load balancers and node metadata from a provider. Upstream: ``k8s.io/cloud-provider``.

Read in this order: :mod:`.provider` (the interface), :mod:`.services` (addresses for LoadBalancer Services),
:mod:`.nodes` (node initialization and deletion), :mod:`.local` (the provider for one machine),
:mod:`.docker` and :mod:`.published` (those for Compose), :mod:`.component`.
"""

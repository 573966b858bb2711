"""The cloud-controller-manager: what a cluster asks of the place where it runs.

Read in this order: :mod:`.provider` (what a cloud must be able to do), :mod:`.services` (LoadBalancer Services get an address),
:mod:`.nodes` (where nodes are, and which are gone), :mod:`.local` (the cloud of a cluster on one machine), :mod:`.component`.
"""

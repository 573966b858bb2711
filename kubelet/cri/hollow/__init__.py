"""The hollow runtime: sandboxes and containers that exist only in memory. Upstream: kubemark's fake runtime.

:mod:`.runtime` implements the CRI, and :mod:`api.hollowbehavior` says how its containers behave. The kubelet
that runs thousands of nodes over it is :mod:`kubelet.hollow`.
"""

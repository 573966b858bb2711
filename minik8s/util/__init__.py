"""General code that knows nothing of Kubernetes or of the network's protocols. Upstream: ``k8s.io/utils``.

:mod:`.world` is the clock, randomness and network that a simulation replaces. :mod:`.wait` polls, and :mod:`.retry`
repeats. :mod:`.formats` reads and writes text, :mod:`.host` handles processes and files, and :mod:`.linux` talks to
the kernel.
"""

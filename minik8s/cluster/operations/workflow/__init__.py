"""An operation is a flat list of named phases, chosen once from the spec. Upstream: kubeadm's ``workflow.Runner``.

- :mod:`.runner` checks, runs and undoes the phases. Read it first.
- :mod:`.journal` records an operation until it has finished, for ``status`` and for its repetition.
- :mod:`.baselines` keeps the ready workloads that a journal has recorded, until they are verified.
"""

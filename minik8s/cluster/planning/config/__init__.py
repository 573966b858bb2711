"""``mk8s up --config cluster.yaml``: a cluster described in one file.

Field names are kind's where kind has them, so kind's files work unchanged. :mod:`.schema` defines the fields and
:mod:`.loader` validates a file; :mod:`.kubeadm` and :mod:`.k3d` translate kubeadm patches and k3d files.
:mod:`.settings` converts the result for ``cluster.json``, and :mod:`lifecycle.up.configfile` gives it to ``up``.
"""

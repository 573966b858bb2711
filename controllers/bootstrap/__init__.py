"""Bootstrap token controllers: one signs ``cluster-info``, one deletes expired tokens. Upstream:
``pkg/controller/bootstrap``.

Off by default, as upstream. Clusters that machines join use ``--controllers=*,bootstrapsigner,tokencleaner``. The
token format is in :mod:`api.bootstraptokens`.
"""

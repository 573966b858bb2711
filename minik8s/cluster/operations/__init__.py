"""The operations behind the commands that manage a cluster.

They are grouped by subject: :mod:`.lifecycle`, :mod:`.nodes`, :mod:`.recovery` and :mod:`.store`. One that changes the
cluster chooses a list of phases from the spec, and hands it to :mod:`._workflow.runner`. Start at :mod:`.lifecycle.up`.
"""

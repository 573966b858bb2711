"""The operations behind the commands that manage a cluster.

They are grouped by subject: :mod:`.lifecycle`, :mod:`.nodes`, :mod:`.recovery` and :mod:`.health`. One that changes the
cluster chooses a list of phases from the spec, and hands it to :mod:`._phases.runner`. Start at :mod:`.lifecycle.up`.
"""

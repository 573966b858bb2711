"""``mk8s federation``: joins and unjoins the members of a hub, and lists objects across them. Upstream: ``karmadactl``.

:mod:`.crds` and :mod:`.install` make a cluster a hub, :mod:`.access` gives the hub an account in a member, and
:mod:`._join` (with :mod:`.adopt`), :mod:`._rebalance` and :mod:`._get` are the commands. :mod:`._local` serves ``up``,
``upgrade`` and ``down``. The add-on itself is ``minik8s.addons.federation``.
"""

"""``mk8s up --config cluster.yaml``: the cluster that somebody means, in one file.

:mod:`.schema` says what may stand there and :mod:`.loader` finds the line of what may not. The words are kind's where kind has one, so
that its files work as they are; :mod:`.kubeadm` reads the patches in them, :mod:`.k3d` the files of k3d. :mod:`.settings` makes of it what
``cluster.json`` keeps, :mod:`.overrides` adds that to the plan of processes; :mod:`.launcher` brings the cluster up.
"""

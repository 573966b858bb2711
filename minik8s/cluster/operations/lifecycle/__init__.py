"""Creates, starts, resizes, upgrades and stops a cluster, and joins machines to it. Start at :mod:`.up`."""

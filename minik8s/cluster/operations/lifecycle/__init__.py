"""Creates, starts, upgrades and stops a cluster. Start at :mod:`.up`."""

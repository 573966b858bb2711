"""The commands that manage clusters on this machine: ``up``, ``down``, ``status``, ``join``, ``image`` and others."""

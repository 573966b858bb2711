"""The iptables mode. Upstream: ``pkg/proxy/iptables``.

:mod:`proxy.rules` generates its rules, with the names of :mod:`.chains`. :mod:`.proxier` decides which to write, and
:mod:`.commands` runs the programs.
"""

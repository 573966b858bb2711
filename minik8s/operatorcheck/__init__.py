"""Finds bugs in an unmodified operator: the engine of ``mk8s operator check`` and of ``explore_crashes``.

The operator reaches the API server through a proxy, which records its requests and injects faults, one at a time. The
state after each step is compared with that of several undisturbed runs, which also show what varies by itself. The
faults are those of Sieve (Sun et al., OSDI 2022), plus failed writes.

The entry points are :mod:`.command` for the command line and :mod:`testserver.crashpoints` for tests. Read
in this order:

- pure: :mod:`.checkpoint` (the state after a step), :mod:`.baseline` (the comparison),
  :mod:`.points` (the faults to try), :mod:`.harm` (wrong runs by cause), :mod:`.audit`, :mod:`.health` and
  :mod:`.rbac` (what undisturbed runs show), :mod:`.edits` and :mod:`.transitions` (changed fields), :mod:`.report`
- one run: :mod:`.recorder`, :mod:`.proxy`, :mod:`.injector`, :mod:`.run`
- the operator: :mod:`.process` in a :mod:`cluster.host.sandbox` that :mod:`.host` prepares, or :mod:`.pod`
- the input: :mod:`.steps`, :mod:`.stepfile`, :mod:`.setup`, :mod:`.earlier`
- a whole check: :mod:`.testbed`, :mod:`.trial`, :mod:`.search`, :mod:`.editsearch`, :mod:`.permissions`,
  :mod:`.explorer`
"""


class CheckError(Exception):
    """The operator cannot be checked. The message is meant for the user."""

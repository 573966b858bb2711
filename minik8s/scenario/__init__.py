"""Scenarios: a file of steps that create, scale, churn, roll, drain and fail a cluster of hollow nodes.

Upstream: ClusterLoader2 in ``kubernetes/perf-tests``. This is a client of the API like any other. It takes time and
randomness from :mod:`util.world`, so it also runs in virtual time.

:mod:`.model` defines the file and :mod:`.loader` reads it. :class:`.engine.Run` performs the :mod:`.steps` while
:mod:`.observer` measures, and :mod:`.report` renders the :mod:`.results`.
"""


class ScenarioError(Exception):
    """A scenario file is invalid, or a scenario cannot go on. The message is meant for the user."""

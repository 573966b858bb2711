"""Compares our controllers and scheduler with kube-controller-manager and kube-scheduler 1.34.

A scenario (``scenarios/NAME.py``) is a script that writes objects, plays the kubelet, and calls ``settle`` after each step.
``golden/NAME.txt`` holds the state in which the real components settled at each step. The test runs all scenarios on one control
plane of ours and waits, step by step, until the state equals the recorded one. Intended differences are rows with a reason,
in the scenario or in ``differences.py``.

    python -m tests.controllers.upstream.record --real DIR [NAME...]    record with the binaries in DIR (etcd on the PATH)
    python -m tests.controllers.upstream.record [NAME...]               show every step at which ours differs

Read ``script.py`` first (what a scenario can do), then ``snapshot.py`` (what is compared).
"""

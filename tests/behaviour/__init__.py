"""What users rely on in every cluster. Each test runs on each of ``deployments``; ``-k compose`` selects one.

Where a deployment behaves differently, ``differences`` has an entry, and the test asserts that behaviour instead.
A test that reaches into a cluster's processes is marked ``native_only``.
"""

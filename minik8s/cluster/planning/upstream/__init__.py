"""Runs upstream's binaries in place of our components: ``mk8s up --upstream scheduler=PATH``.

An upstream component is another command for one of the supervisor's processes, which keeps its name, log and pid file.
Only clusters that have one import this package.

- :mod:`.selection`: which process runs which binary
- :mod:`.plan`: their flags, and the processes that supply what our components have built in
- :mod:`.checks`: refuses a wrong binary or flag before anything starts
- :mod:`.switching`: what ``up`` does when a node's kubelet changes, or the API server is upstream's
"""

"""The rules, one module for each family. :mod:`.table` says what a rule is; importing the others fills the table."""

# The order of the imports is that of the table, in which the first refinement of a vertex wins.
# ruff: noqa: I001, F401
from minik8s.diagnosis.rules import access, cluster, containers, dns, network, pods, policies
from minik8s.diagnosis.rules import users, programs, files, routes, storage, workloads

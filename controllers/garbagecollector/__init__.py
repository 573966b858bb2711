"""Garbage collection by ownerReferences, for every kind that can be listed, watched and deleted. Upstream:
``pkg/controller/garbagecollector``.

:mod:`~controllers.garbagecollector.graph` holds the ownership graph by uid;
:mod:`~controllers.garbagecollector.decision` decides what to do with one object, as a function of the graph;
:mod:`~controllers.garbagecollector.controller` watches everything and applies the decisions. An owner missing from the
graph may still exist, so it is looked up on the API server before its dependents are deleted.
"""

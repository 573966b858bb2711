"""The former import path of :mod:`componentbase.rtnetlink`."""

from minik8s.componentbase.rtnetlink import Address, Interface, Link, Network, Route, Rtnetlink

__all__ = ["Address", "Interface", "Link", "Network", "Route", "Rtnetlink"]

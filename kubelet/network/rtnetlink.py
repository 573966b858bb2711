"""The former import path of :mod:`componentbase.linux.rtnetlink`."""

from minik8s.componentbase.linux.rtnetlink import Address, Interface, Link, Network, Route, Rtnetlink

__all__ = ["Address", "Interface", "Link", "Network", "Route", "Rtnetlink"]

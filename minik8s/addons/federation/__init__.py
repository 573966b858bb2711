"""The federation add-on: copies objects from a hub cluster to member clusters. Upstream: Karmada's control plane.

A *template* is an ordinary object in the hub that a PropagationPolicy selects. Its ResourceBinding records where it
is placed, and a *copy* is what a member gets. ``docs/user/federation.md`` is the user guide.

The decisions are pure functions: :mod:`._selection` (which policy), :mod:`._placement` (which members, how many
replicas), :mod:`._pinning` (the same for replicas with :mod:`._volumes`), :mod:`._quota`, :mod:`._dependencies`,
:mod:`._overrides`, :mod:`._copies` (template to copy), :mod:`._status` and :mod:`._report`.
Around them, :mod:`._hub` caches the hub, and :mod:`._bindings` takes each template through :mod:`._admission`,
:mod:`._scheduler` and :mod:`._dispatch`. :mod:`._handover` keeps the hub from running it, :mod:`._clusters` probes the
members, :mod:`._member` and :mod:`._removal` write to one, and :mod:`._policies` validates.
"""

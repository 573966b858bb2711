"""The federation add-on: copies objects from a hub cluster to member clusters. Upstream: Karmada's control plane.

A *template* is an ordinary object in the hub that a PropagationPolicy selects. Its ResourceBinding records where it
is placed, and a *copy* is what a member gets. ``docs/user/federation.md`` is the user guide.

The decisions are pure functions: :mod:`.selection` (which policy), :mod:`.placement` (which members, how many
replicas), :mod:`.pinning` (the same for replicas with :mod:`.volumes`), :mod:`.quota`, :mod:`.dependencies`,
:mod:`.overrides`, :mod:`.copies` (template to copy), :mod:`.status` and :mod:`.report`.
Around them, :mod:`.hub` caches the hub, and :mod:`.bindings` takes each template through :mod:`.admission`,
:mod:`.scheduler` and :mod:`.dispatch`. :mod:`.handover` keeps the hub from running it, :mod:`.clusters` probes the
members, :mod:`.member` and :mod:`.removal` write to one, and :mod:`.policies` validates.
"""

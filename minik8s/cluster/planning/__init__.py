"""From a cluster file to a spec, and from the spec to components and their flags. Start at :mod:`.plan`."""

"""From a cluster file to a spec, and from the spec to components and their flags. Start at :mod:`.plan`.

- :mod:`.config` reads cluster files, and :mod:`.options` is what ``up`` is asked for.
- :mod:`.fullplan` adds the settings, the add-ons and the layout to the plain plan.
"""

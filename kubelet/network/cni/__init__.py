"""A pod network provided by Container Network Interface plugins (CNI 0.3 to 1.0). Counterpart: ``libcni``.

For each sandbox the configured plugins are called in order with ``ADD``, each receiving the previous result, and in
reverse order with ``DEL``. They run in the kubelet's network namespace.

Read :mod:`.network` (the interface for runtimes), :mod:`.attachment` (one sandbox's persisted state),
:mod:`.configuration` and :mod:`.plugin` (one plugin call).
"""

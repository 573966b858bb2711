"""Pod status. Upstream: ``pkg/kubelet/status``.

:mod:`.podstatus` and :mod:`.conditions` compute it, and :mod:`.manager` sends it.
"""

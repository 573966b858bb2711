"""Pod status: :mod:`.podstatus` and :mod:`.conditions` compute it, :mod:`.manager` sends it. Upstream: ``pkg/kubelet/status``."""

"""Pod volumes. Upstream: ``pkg/kubelet/volumemanager`` and ``pkg/volume``.

:mod:`.manager` sets them up, :mod:`.payload` computes their files, and :mod:`.atomic` writes those atomically.
"""

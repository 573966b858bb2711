"""Pod volumes. Upstream: ``pkg/kubelet/volumemanager`` and ``pkg/volume``.

:mod:`.manager` sets them up, :mod:`.payload` computes their files, and :mod:`.atomic` writes those atomically.
:mod:`.handover` gives them to their users when a rootless cluster gains subordinate ids.
"""

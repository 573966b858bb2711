"""Builds the default pause image locally, so that sandboxes can be created without access to a registry.

``--pod-infra-container-image`` selects a different image.
"""

import io
import tarfile

from minik8s.kubelet.cri.pauseprogram import program

DEFAULT_IMAGE = "mk8s.local/pause:1"


def image_tar(architecture: str, *, joins_namespace: bool = False) -> bytes:
    """Return a tar archive that contains only the pause executable for ``architecture``, for the engine to import as an
    image.
    """
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as archive:
        binary = program(architecture, joins_namespace=joins_namespace)
        info = tarfile.TarInfo("pause")
        info.size = len(binary)
        info.mode = 0o755
        archive.addfile(info, io.BytesIO(binary))
    return buffer.getvalue()

"""What the kubelet and all runtimes know of images. The native store is :mod:`kubelet.cri.native.imagestore`.

Read :mod:`.keyring` (pull secrets), :mod:`.gc` and :mod:`.host` (builds an image from the programs installed on the
machine). :mod:`minik8s.images` has what the cluster needs too, such as names and archives.
"""

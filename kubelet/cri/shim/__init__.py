"""What runs in small processes beside the kubelet: the native runtime's spawner, monitors (shims) and the first steps of a
container; and :mod:`.pin`, which holds parts of volumes for Docker.

These processes live as long as the containers do, one each, so they stay as small as an interpreter can be: started
with ``python -I -S`` and the directory above on ``sys.path`` (so that this package is ``shim`` there and nothing else
of ours is imported), with builtin modules and ``ctypes`` only. Inside, imports are relative.

:mod:`.spawner` forks; :mod:`.monitor` watches one container, :mod:`.execs` the processes that joined it later; :mod:`.launch`
enters its namespaces, for which a :mod:`.pause` process stands; :mod:`.rootfs` is its file system, by :mod:`.paths` that no pod can
bend, with :mod:`.anonymous` volumes and additions to the host's :mod:`.programs`;
:mod:`.identity` user, groups and capabilities. All of them talk
over :mod:`.wire`, but for who is inside already: of that
:mod:`.handshake` believes little. :mod:`.processes` is what they know of each other; :mod:`.syscalls` is the kernel.
"""

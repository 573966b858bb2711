"""The native runtime's helper processes: the spawner, per-container monitors (shims), and container setup code.

There is one monitor per container, so these stay as small as possible. They start with ``python -I -S`` and the
parent directory on ``sys.path`` (this package is then ``shim``), and use only builtin modules, ``ctypes`` and
relative imports.

:mod:`.specs` says what each is given.

:mod:`.spawner` forks. :mod:`.monitor` supervises one container and :mod:`.execs` its exec processes. :mod:`.launch`
joins the namespaces that a :mod:`.pause` process holds. :mod:`.rootfs` builds the root filesystem, with symlink-safe
:mod:`.paths`, checked mount points (:mod:`.mounts`), its own ``/dev`` (:mod:`.dev`), :mod:`.anonymous` volumes,
recorded deletions (:mod:`.whiteouts`) and the host's :mod:`.programs`, without their :mod:`.private` files.
:mod:`.identity` sets the user, groups and capabilities; without subordinate ids, that takes :mod:`.singleuser`, and
:mod:`.subids` explains what still fails. Trusted processes talk over :mod:`.wire`; those inside a container use
:mod:`.handshake`. :mod:`.processes` identifies and kills processes, and :mod:`.syscalls` wraps system calls.
:mod:`.landlock` confines a container that has no namespaces. :mod:`.pin` pins subPath mounts for Docker and containerd.
"""

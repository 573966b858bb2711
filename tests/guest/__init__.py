"""minik8s on a user's machine: Debian 13 with systemd, cgroup v2 and systemd-resolved, emulated by QEMU.

``./mk8s test --guest`` runs these tests, ``--guest=short`` those of the native runtime. They are not in the default suite.

- :mod:`tests.guest.architectures`: x86-64, and arm64 for ``test_arm64.py``
- :mod:`tests.guest.chroot`: Debian roots, built and cached on the host, where that is fast
- :mod:`tests.guest.images`: nginx, PostgreSQL, Redis and Python, laid out like the official images
- :mod:`tests.guest.disk`: the guest's disk, with this work tree on it
- :mod:`tests.guest.vm`: QEMU and ssh
- ``files/``: what is copied into the guest, with a mock Docker Hub. The guest has no route to the outside.
"""

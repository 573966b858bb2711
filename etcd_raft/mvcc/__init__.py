"""The multi-version key-value store, with leases and watches. Upstream: etcd's ``mvcc`` and ``lease`` packages.

``backend`` is the LMDB file, ``index`` maps keys to their latest revision, ``store`` writes, reads and compacts
revisions, ``txn`` validates and runs requests, ``lease`` tracks leases and ``watch`` dispatches events. Nothing here
blocks or does network I/O: the server applies entries and delivers the results.

Storage layout: ``log`` holds every change under its revision (8 bytes main, 4 bytes sub, big endian), as a header
that points to the key's previous change, followed by the encoded ``mvccpb.KeyValue``. ``index`` maps each key to its
latest change. A current read scans ``index``, a historical read follows the pointers back, and a watch from the past
scans ``log``.
"""

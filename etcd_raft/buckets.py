"""The bounds of etcd's histograms, in seconds."""

#: Disk operations: 1 ms to 8 s, doubling.
DISK = tuple(0.001 * 2**power for power in range(14))
#: Round trips to a peer: 0.1 ms to 3 s.
NETWORK = tuple(0.0001 * 2**power for power in range(16))

"""Certificates and kubeconfig files of a cluster. Upstream: kubeadm's ``certs`` and ``kubeconfig`` phases."""

#: The file beside the CA in which each successful run of :mod:`minik8s.cluster.pki` leaves its arguments.
PKI_ARGUMENTS = "arguments.json"

"""Certificates and kubeconfig files of a cluster. Upstream: kubeadm's ``certs`` and ``kubeconfig`` phases."""

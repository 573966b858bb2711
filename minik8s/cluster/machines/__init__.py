"""Clusters of several hosts: ``mk8s token``, ``mk8s join`` and routing between the hosts' pods. Upstream: ``kubeadm
join``.

The *first host* is the one on which ``mk8s up`` created the cluster; the others are *joined hosts*. They differ
in their network, as :attr:`Spec.role` tells. Every control plane has the same settings and authority. Read in this
order:

- :mod:`.tokens`: bootstrap tokens and the objects that allow joining
- :mod:`.discovery`: finding the cluster and verifying its CA
- :mod:`.bootstrap`, :mod:`.csr`, :mod:`.approver`: TLS bootstrapping; :mod:`.joinedcerts`: renewal and kubeconfigs
- :mod:`.supervisor`, :mod:`.joinedhost`: the processes of a joined host, and what they leave behind
- :mod:`.routing`, :mod:`.tunnels`, :mod:`.wireguard`: routes, packet filter rules, VXLAN and encryption
- :mod:`.controlplanes`, :mod:`.store`, :mod:`.storepeers`, :mod:`.uploadcerts`: further control planes
- :mod:`.sharedsettings`, :mod:`.sharedimages`: the settings and images that the cluster holds for all hosts
- :mod:`.adoption`: which hosts run with those settings
- :mod:`.agent`: the host agent, whose loops (:mod:`.hostnetwork`, :mod:`.following`) keep all this in sync

:mod:`cluster.operations.lifecycle.joining` has the commands that join and leave.
"""

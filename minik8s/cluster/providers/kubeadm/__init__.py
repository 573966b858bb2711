"""``up --layout kubeadm``: nodes with files of their own, and a control plane that runs in static pods.

The supervisor runs only the kubelets, and a relay from the machine's loopback to the API server. The kubelets run the
rest. Of other clusters, only those with the setting ``addon-pods`` use this package, through :mod:`.addonprovider`.
Read in this order:

- :mod:`.provider` and :mod:`.parts`: start, probe and replace the components; :mod:`.pods` finds those in pods
- :mod:`planning.kubeadm`: the supervisor's processes, and the flags of the components in pods
- :mod:`host.filesystem`: a node's mount namespace; :mod:`.programs`: how our programs get into it
- :mod:`.nodefiles`: what kubeadm would write on a node, including the :mod:`.staticpods` and the :mod:`.initscript`
- :mod:`.addons` and :mod:`.manifests`: the proxy's DaemonSet, and the Deployments of DNS and the volume provisioner
- :mod:`.provision` and :mod:`.checks`: the steps that ``up`` takes, and what it refuses

:mod:`.kubelet`, :mod:`.etcd` and :mod:`.afterapi` are run with ``python -m``.
"""

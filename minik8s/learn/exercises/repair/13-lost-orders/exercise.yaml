title: The orders are gone
task: |
  It is Thursday, and somebody has noticed that the ConfigMap orders is gone.
  Nobody has a file of it. Luckily, the store is saved every night:

      mk8s get configmaps
      mk8s snapshot ls

  Bring back the latest orders that can be had. The ConfigMap prices was written
  this morning, and must not be lost.
hints:
  - |
    Read mk8s snapshot restore --help. What happens to an object that is newer than
    the snapshot? Save the present state before you try. If it is too late for that,
    mk8s learn reset starts over.
  - |
    The newest snapshot may have been taken after the loss. Restore one, and look.
  - |
    Carry one ConfigMap across a restore in a file. Or restore a single key of the
    store, such as /registry/configmaps/default/orders.
solution: |
  mk8s snapshot save thursday
  mk8s snapshot restore tuesday
  orders=$(mk8s get configmap orders -o yaml | grep -v -e resourceVersion: -e uid:)
  mk8s snapshot restore thursday
  echo "$orders" | mk8s create -f -
explanation: |
  Every object is one key in the store, so a snapshot of the store holds all that
  Kubernetes knows. It does not hold the data in volumes.

  A restore takes the whole cluster back, the good changes with the bad. So save
  the present first, and do not assume that the newest snapshot is a good one. On
  a cluster with etcd, the commands are etcdctl snapshot save and etcdutl snapshot
  restore.
reading:
  - https://kubernetes.io/docs/tasks/administer-cluster/configure-upgrade-etcd/
  - cluster/operations/store/snapshots.py
mistakes:
  - run: |
      mk8s snapshot restore monday
    seen: 'only the orders of monday'
  - run: |
      mk8s snapshot restore tuesday
    seen: 'no configmap named prices'

# One replica of each component: docker compose -f docker-compose.yml -f small.yml up
x-absent: &absent
  profiles: [replicated]

services:
  # Refuses the data of the full stack: one store member of three has no quorum, and may lack the last writes.
  pki:
    volumes: ["etcd-0:/data:ro"]
    entrypoint:
      - sh
      - -c
      - |
        [ -d /data/member ] && voters=$$(python -m minik8s.etcd_raft offline voters /data)
        [ "$${voters:-1}" -gt 1 ] || exec "$$@"
        echo "error: this cluster's store has $$voters members, and small.yml starts only one."
        echo "To keep the cluster, run: docker compose up -d"
        echo "To delete it and start a small one, run that, and then: docker compose down --volumes"
        exit 1
      - pki
  etcd-0: {environment: {MEMBERS: "etcd-0=https://etcd-0:2380"}}
  apiserver-0: {environment: {STORE: "https://etcd-0:2379"}}
  apiserver-lb: {environment: {SERVERS: "${MK8S_SUBNET_PREFIX:-10.98.0}.20:6443"}}
  admin: {environment: {NODES: node-1}}
  etcd-1: *absent
  etcd-2: *absent
  apiserver-1: *absent
  scheduler-1: *absent
  controllers-1: *absent
  node-2: *absent
  node-2-proxy: *absent

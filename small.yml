# One replica of each component: docker compose -f docker-compose.yml -f small.yml up
x-absent: &absent
  profiles: [replicated]

services:
  etcd-0: {environment: {MEMBERS: "etcd-0=https://etcd-0:2380"}}
  apiserver-0: {environment: {STORE: "https://etcd-0:2379"}}
  admin: {environment: {NODES: node-1}}
  etcd-1: *absent
  etcd-2: *absent
  apiserver-1: *absent
  scheduler-1: *absent
  controllers-1: *absent
  node-2: *absent
  node-2-proxy: *absent

# Runs the clone's source in place of the image's, so that an edit needs no rebuild:
#
#   docker compose -f docker-compose.yml -f source.yml up -d
#   docker compose restart scheduler-0 scheduler-1          after an edit of scheduler/
#
# Only the packages are mounted, because the clone also holds the administrator's kubeconfig.
x-source: &source
  environment: {PYTHONPATH: /source}
  volumes:
    - ./apiserver:/source/apiserver:ro
    - ./cli:/source/cli:ro
    - ./controllers:/source/controllers:ro
    - ./etcd_raft:/source/etcd_raft:ro
    - ./kubelet:/source/kubelet:ro
    - ./minik8s:/source/minik8s:ro
    - ./proxy:/source/proxy:ro
    - ./scheduler:/source/scheduler:ro

services:
  pki: *source
  admin: *source
  etcd-0: *source
  etcd-1: *source
  etcd-2: *source
  apiserver-0: *source
  apiserver-1: *source
  apiserver-lb: *source
  scheduler-0: *source
  scheduler-1: *source
  controllers-0: *source
  controllers-1: *source
  node-1: *source
  node-1-proxy: *source
  node-2: *source
  node-2-proxy: *source
  ingress: *source
  cloud: *source

# A whole cluster in containers, one for each component: three store members, two API servers, two schedulers and
# two controller managers (with leader election), and two nodes whose kubelets use this machine's Docker engine.
#
#   docker compose up                     builds the image the first time; `up --build` after a change
#   docker compose exec admin mk8s apply -f examples/01-hello.yaml
#   curl --retry 10 --retry-all-errors http://127.0.0.1:30080/
#                                         NodePorts, load balancers and Gateways answer on 127.0.0.1, Ingresses on 18080
#   docker compose down --volumes         removes everything
#
# Without replicas: docker compose -f docker-compose.yml -f small.yml up
#
# With a registry at localhost:5111, put COMPOSE_PROFILES=registry and MK8S_REGISTRY_PORT=5111 into .env. Every account of this
# machine can then replace the images that your pods run, so nothing starts until you accept that with MK8S_OPEN_REGISTRY=true.
#
# Each component mounts a volume with only its own keys at /pki. The CA keys stay in the volume of the service pki, which exits
# after writing them; the controller managers get the one they sign with. This isolates the components from each other, but not
# the kubelets, admin and cloud: access to the host's Docker engine is root on the host.
#
# The cluster recovers from a crash or restart of any container, or of the engine. `stop` acts like shutting the nodes down: the pods'
# containers are stopped gracefully and removed, their volumes and the store are kept. `down` does the same, and with --volumes removes the data too.
#
# Optional variables: MK8S_IMAGE, MK8S_BASE (the base image), MK8S_API_PORT, MK8S_HTTP_PORT, MK8S_HTTPS_PORT,
# MK8S_DASHBOARD_PORT, MK8S_TRUSTED_PROXIES, MK8S_REGISTRY_IMAGE, MK8S_DOCKER_SOCKET (for rootless Docker), MK8S_SUBNET_PREFIX (the first three numbers of the containers' addresses;
# set it if Docker says "Pool overlaps") and MK8S_SERVICE_CIDR (the Services' range, a /12 to /24; DNS has its tenth address).
# "Pool overlaps" also follows a renaming of this directory: then set COMPOSE_PROJECT_NAME to its old name in .env instead.
# Pods get addresses in 10.244.0.0/16.

x-component: &component
  image: ${MK8S_IMAGE:-mk8s.local/minik8s}
  # The service pki builds the image. No registry has it.
  pull_policy: never
  restart: unless-stopped
  cap_drop: [ALL]
  # The image's volume is for a cluster in one container. This keeps each service from getting an anonymous one.
  tmpfs: &no-volume [/var/lib/mk8s]
  depends_on:
    pki:
      condition: service_completed_successfully

# Services stop before those they depend on, so a leader can still release its Lease. small.yml lacks the optional ones.
x-apiserver: &apiserver
  <<: *component
  depends_on:
    etcd-0: {condition: service_started}
    etcd-1: &optional {condition: service_started, required: false}
    etcd-2: *optional

x-client: &client
  <<: *component
  depends_on: &api
    apiserver-lb: {condition: service_started}
    apiserver-0: {condition: service_started}
    apiserver-1: *optional

# admin stops after the services that create containers, and removes what they leave in the engine.
x-api-and-admin: &api-and-admin
  <<: *api
  admin: {condition: service_started}

# A startup probe for `up --wait`. The first check begins after one interval, and waits for success. Later ones find the file
# that records it, and sleep, so that the short interval costs nothing. (start_interval would need Docker 25.)
x-startup-probe: &startup-probe
  interval: 0.5s
  timeout: 5m
  retries: 1

x-kubelet: &kubelet
  <<: *component
  # Not "privileged": that requests every capability, including any that the machine lacks.
  cap_drop: []
  cap_add: [NET_ADMIN, NET_RAW, SYS_ADMIN, SYS_PTRACE]
  security_opt: ["seccomp:unconfined", "apparmor:unconfined", "label:disable"]
  # The engine's containers are entered by pid, so the kubelet must see the host's processes.
  pid: host
  # For pod-level limits.
  cgroup: host
  # The kubelet first stops its pods, which get their own grace periods.
  stop_grace_period: 24h
  # The proxy shares this hosts file, and gives the address to pods as host.minik8s.internal.
  extra_hosts: ["host.docker.internal:host-gateway"]
  # Set here because the proxy, which shares this network namespace, has no permission to set them.
  sysctls:
    net.ipv4.conf.all.route_localnet: 1
    net.netfilter.nf_conntrack_tcp_timeout_established: 86400
    net.netfilter.nf_conntrack_tcp_timeout_close_wait: 3600
  depends_on: *api-and-admin
  healthcheck:
    <<: *startup-probe
    test: >-
      test -e /dev/shm/healthy && exec sleep 15;
      exec python -m minik8s.cluster.composed wait --kubeconfig=/pki/kubeconfig --node=$$NODE --ready-file=/dev/shm/healthy

# A node is a kubelet and a proxy in one network namespace. network_mode implies that the proxy starts after its kubelet and
# restarts with it; naming the kubelet in depends_on would turn the restart off.
x-proxy: &proxy
  <<: *component
  # Its kubelet has waited for pki, and asking again would take Compose half a second.
  depends_on: []
  # NET_BIND_SERVICE lets DNS bind port 53.
  cap_add: [NET_ADMIN, NET_RAW, NET_BIND_SERVICE]

services:
  pki:
    image: ${MK8S_IMAGE:-mk8s.local/minik8s}
    pull_policy: never
    build:
      context: .
      args:
        BASE: ${MK8S_BASE:-python:3.14-slim}
    network_mode: none
    tmpfs: *no-volume
    environment:
      MK8S_SERVICE_CIDR: &services ${MK8S_SERVICE_CIDR:-10.96.0.0/16}
      MK8S_PROFILES: ${COMPOSE_PROFILES:-}
      MK8S_REGISTRY_PORT: &registry-port ${MK8S_REGISTRY_PORT:-}
      MK8S_OPEN_REGISTRY: &open-registry ${MK8S_OPEN_REGISTRY:-}
    volumes:
      - pki:/pki
      - pki-etcd-0:/pki/components/etcd-0
      - pki-etcd-1:/pki/components/etcd-1
      - pki-etcd-2:/pki/components/etcd-2
      - pki-apiserver-0:/pki/components/apiserver-0
      - pki-apiserver-1:/pki/components/apiserver-1
      - pki-scheduler-0:/pki/components/scheduler-0
      - pki-scheduler-1:/pki/components/scheduler-1
      - pki-controllers-0:/pki/components/controllers-0
      - pki-controllers-1:/pki/components/controllers-1
      - pki-node-1:/pki/components/node-1
      - pki-node-1-proxy:/pki/components/node-1-proxy
      - pki-node-2:/pki/components/node-2
      - pki-node-2-proxy:/pki/components/node-2-proxy
      - pki-ingress:/pki/components/ingress
      - pki-cloud:/pki/components/cloud
      - pki-admin:/pki/components/admin
    command: >-
      python -m minik8s.cluster.pki --folder /pki --replicas 2
      --member etcd-0 --member etcd-1 --member etcd-2
      --apiserver apiserver-0=${MK8S_SUBNET_PREFIX:-10.98.0}.20 --apiserver apiserver-1=${MK8S_SUBNET_PREFIX:-10.98.0}.21
      --node node-1=${MK8S_SUBNET_PREFIX:-10.98.0}.31 --node node-2=${MK8S_SUBNET_PREFIX:-10.98.0}.32 --addon ingress --addon cloud
      --control-plane-endpoint apiserver-lb --admin-server https://127.0.0.1:${MK8S_API_PORT:-6443}

  # The place to run mk8s. Writes the kubeconfig next to this file, and reports when pods can run.
  # It also gives each service that has an ADDRESS its routes to the pods, which an engine's network lacks.
  admin:
    <<: *component
    # After a crash of its own, the engine restarts nothing that is "unless-stopped". admin then starts the others.
    restart: on-failure
    cap_add: [CHOWN, DAC_OVERRIDE, FOWNER, NET_ADMIN, SYS_ADMIN, SYS_CHROOT, SYS_PTRACE]
    security_opt: ["apparmor:unconfined", "label:disable"]
    pid: host
    command: >-
      sh -c 'exec python -m minik8s.cluster.composed admin --kubeconfig=/pki/kubeconfig --server=https://apiserver-lb:6443
      --beside=/project --pods=/pods --nodes=$$NODES --cluster-cidr=10.244.0.0/16 --ready-file=/dev/shm/ready'
    environment:
      NODES: node-1,node-2
      SERVICE_CIDR: *services
      CONTAINER_CIDR: ${MK8S_SUBNET_PREFIX:-10.98.0}.0/24
      REGISTRY_PORT: *registry-port
      MK8S_CLONE: /project
      # Not in the tmpfs, so that it outlives a restart.
      MK8S_HOME: /var/lib/mk8s-admin
      MK8S_NOTICE_FILE: /dev/shm/notice
      MK8S_API_PUBLISHED_PORT: ${MK8S_API_PORT:-6443}
      MK8S_DASHBOARD_PUBLISHED_PORT: ${MK8S_DASHBOARD_PORT:-18001}
      # Keeps Python from importing the clone in the working directory.
      PYTHONSAFEPATH: "1"
    working_dir: /project
    ports: ["127.0.0.1:${MK8S_DASHBOARD_PORT:-18001}:${MK8S_DASHBOARD_PORT:-18001}"]
    healthcheck:
      <<: *startup-probe
      test: >-
        test -e /dev/shm/healthy && exec sleep 15;
        until test -e /dev/shm/ready; do sleep 0.1; done; touch /dev/shm/healthy
    stop_grace_period: 1m
    volumes:
      - pki-admin:/pki:ro
      # admin renews the certificates when they are due. And in use, the volume with the CA keys survives a prune.
      - pki:/mnt/pki:ro
      - &engine ${MK8S_DOCKER_SOCKET:-/var/run/docker.sock}:/var/run/docker.sock
      - &pods pods:/pods
      - .:/project
    networks: [cluster]

  etcd-0:
    <<: *component
    command: &etcd-command >-
      sh -c 'exec python -m minik8s.etcd_raft --name=$$HOSTNAME --data-dir=/data
      --listen-client-urls=https://0.0.0.0:2379 --advertise-client-urls=https://$$HOSTNAME:2379
      --listen-peer-urls=https://0.0.0.0:2380 --initial-advertise-peer-urls=https://$$HOSTNAME:2380
      --initial-cluster=$$MEMBERS --grow-cluster
      --initial-cluster-state=new --initial-cluster-token=mk8s-compose --listen-metrics-urls=http://127.0.0.1:2381
      --cert-file=/pki/etcd/server.crt --key-file=/pki/etcd/server.key
      --trusted-ca-file=/pki/etcd/ca.crt --client-cert-auth=true
      --peer-cert-file=/pki/etcd/peer.crt --peer-key-file=/pki/etcd/peer.key
      --peer-trusted-ca-file=/pki/etcd/ca.crt --peer-client-cert-auth=true'
    hostname: etcd-0
    # The engine would ask the machine's resolver for a member that has stopped, and a container cannot stop until that answers.
    extra_hosts: &member-addresses
      - etcd-0:${MK8S_SUBNET_PREFIX:-10.98.0}.10
      - etcd-1:${MK8S_SUBNET_PREFIX:-10.98.0}.11
      - etcd-2:${MK8S_SUBNET_PREFIX:-10.98.0}.12
    environment: &members
      MEMBERS: etcd-0=https://etcd-0:2380,etcd-1=https://etcd-1:2380,etcd-2=https://etcd-2:2380
    volumes: ["pki-etcd-0:/pki:ro", "etcd-0:/data"]
    networks: {cluster: {ipv4_address: "${MK8S_SUBNET_PREFIX:-10.98.0}.10"}}

  etcd-1:
    <<: *component
    command: *etcd-command
    hostname: etcd-1
    extra_hosts: *member-addresses
    environment: *members
    volumes: ["pki-etcd-1:/pki:ro", "etcd-1:/data"]
    networks: {cluster: {ipv4_address: "${MK8S_SUBNET_PREFIX:-10.98.0}.11"}}

  etcd-2:
    <<: *component
    command: *etcd-command
    hostname: etcd-2
    extra_hosts: *member-addresses
    environment: *members
    volumes: ["pki-etcd-2:/pki:ro", "etcd-2:/data"]
    networks: {cluster: {ipv4_address: "${MK8S_SUBNET_PREFIX:-10.98.0}.12"}}

  apiserver-0:
    <<: *apiserver
    command: &api-command >-
      sh -c 'exec python -m minik8s.apiserver
      --etcd-servers=$$STORE --etcd-cluster-id-file=/data/etcd-cluster-id --etcd-cafile=/pki/etcd/ca.crt
      --etcd-certfile=/pki/apiserver-etcd-client.crt --etcd-keyfile=/pki/apiserver-etcd-client.key
      --bind-address=0.0.0.0 --secure-port=6443 --advertise-address=$$ADDRESS
      --tls-cert-file=/pki/apiserver.crt --tls-private-key-file=/pki/apiserver.key --client-ca-file=/pki/ca.crt
      --requestheader-client-ca-file=/pki/front-proxy-ca.crt --requestheader-allowed-names=front-proxy-client
      --requestheader-username-headers=X-Remote-User --requestheader-uid-headers=X-Remote-Uid
      --requestheader-group-headers=X-Remote-Group --requestheader-extra-headers-prefix=X-Remote-Extra-
      --proxy-client-cert-file=/pki/front-proxy-client.crt --proxy-client-key-file=/pki/front-proxy-client.key
      --service-cluster-ip-range=$$SERVICE_CIDR --cluster-dns=$${SERVICE_CIDR%.*}.10 --default-storage-class=standard
      --default-ingress-class=standard
      --service-account-issuer=https://kubernetes.default.svc.cluster.local
      --service-account-key-file=/pki/sa.pub --service-account-signing-key-file=/pki/sa.key
      --authorization-mode=Node,RBAC
      --kubelet-client-certificate=/pki/apiserver-kubelet-client.crt --kubelet-client-key=/pki/apiserver-kubelet-client.key
      --kubelet-certificate-authority=/pki/ca.crt'
    environment: {ADDRESS: "${MK8S_SUBNET_PREFIX:-10.98.0}.20", SERVICE_CIDR: *services, STORE: &store "https://etcd-0:2379,https://etcd-1:2379,https://etcd-2:2379"}
    volumes: ["pki-apiserver-0:/pki:ro", "apiserver-0:/data"]
    networks: {cluster: {ipv4_address: "${MK8S_SUBNET_PREFIX:-10.98.0}.20"}}

  apiserver-1:
    <<: *apiserver
    command: *api-command
    environment: {ADDRESS: "${MK8S_SUBNET_PREFIX:-10.98.0}.21", SERVICE_CIDR: *services, STORE: *store}
    volumes: ["pki-apiserver-1:/pki:ro", "apiserver-1:/data"]
    networks: {cluster: {ipv4_address: "${MK8S_SUBNET_PREFIX:-10.98.0}.21"}}

  # The one address of the API, for kubectl and for every component.
  apiserver-lb:
    <<: *component
    command: sh -c 'exec python -m minik8s.componentbase.loadbalancer --port=6443 --servers=$$SERVERS'
    environment: {SERVERS: "${MK8S_SUBNET_PREFIX:-10.98.0}.20:6443,${MK8S_SUBNET_PREFIX:-10.98.0}.21:6443"}
    ports: ["127.0.0.1:${MK8S_API_PORT:-6443}:6443"]
    networks: {cluster: {ipv4_address: "${MK8S_SUBNET_PREFIX:-10.98.0}.19"}}

  scheduler-0: &scheduler
    <<: *client
    command: &scheduler-command >-
      sh -c 'exec python -m minik8s.scheduler --kubeconfig=/pki/kubeconfig --leader-elect=true
      --bind-address=127.0.0.1 --secure-port=10259
      --authentication-kubeconfig=/pki/kubeconfig --authorization-kubeconfig=/pki/kubeconfig
      --tls-cert-file=/pki/scheduler-server.crt --tls-private-key-file=/pki/scheduler-server.key'
    hostname: scheduler-0
    volumes: ["pki-scheduler-0:/pki:ro"]
    networks: [cluster]

  scheduler-1:
    <<: *scheduler
    hostname: scheduler-1
    volumes: ["pki-scheduler-1:/pki:ro"]

  controllers-0: &controllers
    <<: *client
    command: >-
      sh -c 'exec python -m minik8s.controllers --kubeconfig=/pki/kubeconfig --leader-elect=true
      --bind-address=127.0.0.1 --secure-port=10257
      --authentication-kubeconfig=/pki/kubeconfig --authorization-kubeconfig=/pki/kubeconfig
      --tls-cert-file=/pki/controller-manager-server.crt --tls-private-key-file=/pki/controller-manager-server.key
      --cluster-cidr=10.244.0.0/16 --allocate-node-cidrs=true --node-cidr-mask-size=24
      --service-cluster-ip-range=$$SERVICE_CIDR --root-ca-file=/pki/ca.crt
      --service-account-private-key-file=/pki/sa.key
      --cluster-signing-cert-file=/pki/ca.crt --cluster-signing-key-file=/pki/ca.key
      --use-service-account-credentials=true'
    hostname: controllers-0
    environment: {SERVICE_CIDR: *services}
    volumes: ["pki-controllers-0:/pki:ro"]
    networks: [cluster]

  controllers-1:
    <<: *controllers
    hostname: controllers-1
    volumes: ["pki-controllers-1:/pki:ro"]

  node-1:
    <<: *kubelet
    command: &kubelet-command >-
      sh -c 'exec python -m minik8s.cluster.composed node --pods=/pods --name=$$NODE --
      --kubeconfig=/pki/kubeconfig --hostname-override=$$NODE
      --node-ip=$$ADDRESS --address=0.0.0.0 --port=10250
      --container-runtime-endpoint=unix:///var/run/docker.sock
      --cluster-domain=cluster.local --cluster-dns=$${SERVICE_CIDR%.*}.10 --cluster-cidr=10.244.0.0/16
      --pod-manifest-path=/pods/$$NODE/manifests --pod-max-pids=4096 --host-paths=${MK8S_HOST_PATHS:-machine}
      --tls-cert-file=/pki/kubelet-server.crt --tls-private-key-file=/pki/kubelet-server.key
      --client-ca-file=/pki/ca.crt'
    # mk8s.local/host gives pods the node's own programs, which here means this image.
    environment: {NODE: node-1, ADDRESS: "${MK8S_SUBNET_PREFIX:-10.98.0}.31", SERVICE_CIDR: *services, REGISTRY_PORT: *registry-port, MK8S_HOST_IMAGE: &host-image "${MK8S_IMAGE:-mk8s.local/minik8s}"}
    volumes: ["pki-node-1:/pki:ro", *engine, *pods]
    networks: {cluster: {ipv4_address: "${MK8S_SUBNET_PREFIX:-10.98.0}.31"}}

  node-1-proxy:
    <<: *proxy
    network_mode: service:node-1
    command: &proxy-command >-
      sh -c 'exec python -m minik8s.proxy --kubeconfig=/pki/kubeconfig --hostname-override=$$NODE
      --proxy-mode=iptables --cluster-cidr=10.244.0.0/16 --cluster-dns=$${SERVICE_CIDR%.*}.10 --host-address=host.docker.internal
      --ingress-address=${MK8S_SUBNET_PREFIX:-10.98.0}.41
      --healthz-bind-address=0.0.0.0:10256 --metrics-bind-address=127.0.0.1:10249'
    environment: {NODE: node-1, SERVICE_CIDR: *services}
    volumes: ["pki-node-1-proxy:/pki:ro"]

  node-2:
    <<: *kubelet
    command: *kubelet-command
    environment: {NODE: node-2, ADDRESS: "${MK8S_SUBNET_PREFIX:-10.98.0}.32", SERVICE_CIDR: *services, REGISTRY_PORT: *registry-port, MK8S_HOST_IMAGE: *host-image}
    volumes: ["pki-node-2:/pki:ro", *engine, *pods]
    networks: {cluster: {ipv4_address: "${MK8S_SUBNET_PREFIX:-10.98.0}.32"}}

  node-2-proxy:
    <<: *proxy
    network_mode: service:node-2
    command: *proxy-command
    environment: {NODE: node-2, SERVICE_CIDR: *services}
    volumes: ["pki-node-2-proxy:/pki:ro"]

  # Serves Ingresses on two ports, and each Gateway on an address of its own.
  ingress:
    <<: *client
    cap_add: [NET_BIND_SERVICE]
    command: >-
      python -m minik8s.addons.ingress --kubeconfig=/pki/kubeconfig --publish-status-address=127.0.0.1
      --http-port=${MK8S_HTTP_PORT:-18080} --https-port=${MK8S_HTTPS_PORT:-18443}
      --tls-cert-file=/pki/ingress-server.crt --tls-private-key-file=/pki/ingress-server.key
      --gateway-pool=${MK8S_SUBNET_PREFIX:-10.98.0}.64/26
      --host-address=host.docker.internal --trusted-proxies=${MK8S_TRUSTED_PROXIES:-}
    extra_hosts: ["host.docker.internal:host-gateway"]
    environment: {ADDRESS: "${MK8S_SUBNET_PREFIX:-10.98.0}.41", ADDRESS_POOL: "${MK8S_SUBNET_PREFIX:-10.98.0}.64/26"}
    volumes: ["pki-ingress:/pki:ro"]
    ports:
      - 127.0.0.1:${MK8S_HTTP_PORT:-18080}:${MK8S_HTTP_PORT:-18080}
      - 127.0.0.1:${MK8S_HTTPS_PORT:-18443}:${MK8S_HTTPS_PORT:-18443}
    networks: {cluster: {ipv4_address: "${MK8S_SUBNET_PREFIX:-10.98.0}.41"}}

  # Runs a container for each NodePort Service, load balancer and Gateway, which publishes its ports on 127.0.0.1.
  cloud:
    <<: *client
    depends_on: *api-and-admin
    command: >-
      python -m minik8s.cloud --kubeconfig=/pki/kubeconfig --leader-elect=false
      --cloud-provider=docker --load-balancer-pool=${MK8S_SUBNET_PREFIX:-10.98.0}.128/25 --node-network=${MK8S_SUBNET_PREFIX:-10.98.0}.0/24
    stop_grace_period: 1m
    security_opt: ["label:disable"]
    volumes: ["pki-cloud:/pki:ro", *engine]
    networks: {cluster: {ipv4_address: "${MK8S_SUBNET_PREFIX:-10.98.0}.40"}}

  # CNCF Distribution. The kubelets relay to it from localhost on each node and in each pod.
  registry:
    profiles: [registry]
    image: ${MK8S_REGISTRY_IMAGE:-registry:3}
    restart: unless-stopped
    cap_drop: [ALL]
    # pki fails unless the user has accepted that the registry is open.
    depends_on:
      pki: {condition: service_completed_successfully}
    environment:
      {REGISTRY_STORAGE_DELETE_ENABLED: "true", REGISTRY_LOG_LEVEL: warn, OTEL_TRACES_EXPORTER: none, MK8S_OPEN_REGISTRY: *open-registry}
    ports: ["127.0.0.1:${MK8S_REGISTRY_PORT:-5111}:5000"]
    volumes: ["registry:/var/lib/registry"]
    networks: {cluster: {ipv4_address: "${MK8S_SUBNET_PREFIX:-10.98.0}.42"}}

networks:
  cluster:
    ipam:
      config:
        - subnet: ${MK8S_SUBNET_PREFIX:-10.98.0}.0/24

volumes:
  pki:
  pki-etcd-0:
  pki-etcd-1:
  pki-etcd-2:
  pki-apiserver-0:
  pki-apiserver-1:
  pki-scheduler-0:
  pki-scheduler-1:
  pki-controllers-0:
  pki-controllers-1:
  pki-node-1:
  pki-node-1-proxy:
  pki-node-2:
  pki-node-2-proxy:
  pki-ingress:
  pki-cloud:
  pki-admin:
  pods:
  registry:
  apiserver-0:
  apiserver-1:
  etcd-0:
  etcd-1:
  etcd-2:

# What kubeadm 1.34.3 generates: the commands of its static pods, and the output of config print init-defaults.
commands:
  apiserver: [--advertise-address=10.9.9.1, --allow-privileged=true, '--authorization-mode=Node,RBAC',
    --client-ca-file=/etc/kubernetes/pki/ca.crt, --enable-admission-plugins=NodeRestriction,
    --enable-bootstrap-token-auth=true, --etcd-cafile=/etc/kubernetes/pki/etcd/ca.crt, --etcd-certfile=/etc/kubernetes/pki/apiserver-etcd-client.crt,
    --etcd-keyfile=/etc/kubernetes/pki/apiserver-etcd-client.key, '--etcd-servers=https://127.0.0.1:2379',
    --kubelet-client-certificate=/etc/kubernetes/pki/apiserver-kubelet-client.crt, --kubelet-client-key=/etc/kubernetes/pki/apiserver-kubelet-client.key,
    '--kubelet-preferred-address-types=InternalIP,ExternalIP,Hostname', --proxy-client-cert-file=/etc/kubernetes/pki/front-proxy-client.crt,
    --proxy-client-key-file=/etc/kubernetes/pki/front-proxy-client.key, --requestheader-allowed-names=front-proxy-client,
    --requestheader-client-ca-file=/etc/kubernetes/pki/front-proxy-ca.crt, --requestheader-extra-headers-prefix=X-Remote-Extra-,
    --requestheader-group-headers=X-Remote-Group, --requestheader-username-headers=X-Remote-User,
    --secure-port=6443, '--service-account-issuer=https://kubernetes.default.svc.cluster.local',
    --service-account-key-file=/etc/kubernetes/pki/sa.pub, --service-account-signing-key-file=/etc/kubernetes/pki/sa.key,
    --service-cluster-ip-range=10.96.0.0/12, --tls-cert-file=/etc/kubernetes/pki/apiserver.crt,
    --tls-private-key-file=/etc/kubernetes/pki/apiserver.key]
  controllers: [--allocate-node-cidrs=true, --authentication-kubeconfig=/etc/kubernetes/controller-manager.conf,
    --authorization-kubeconfig=/etc/kubernetes/controller-manager.conf, --bind-address=127.0.0.1,
    --client-ca-file=/etc/kubernetes/pki/ca.crt, --cluster-cidr=10.244.0.0/16, --cluster-name=kubernetes,
    --cluster-signing-cert-file=/etc/kubernetes/pki/ca.crt, --cluster-signing-key-file=/etc/kubernetes/pki/ca.key,
    '--controllers=*,bootstrapsigner,tokencleaner', --kubeconfig=/etc/kubernetes/controller-manager.conf,
    --leader-elect=true, --requestheader-client-ca-file=/etc/kubernetes/pki/front-proxy-ca.crt,
    --root-ca-file=/etc/kubernetes/pki/ca.crt, --service-account-private-key-file=/etc/kubernetes/pki/sa.key,
    --service-cluster-ip-range=10.96.0.0/12, --use-service-account-credentials=true]
  etcd: ['--advertise-client-urls=https://10.9.9.1:2379', --cert-file=/etc/kubernetes/pki/etcd/server.crt,
    --client-cert-auth=true, --data-dir=/var/lib/etcd, --feature-gates=InitialCorruptCheck=true,
    '--initial-advertise-peer-urls=https://10.9.9.1:2380', '--initial-cluster=node-1=https://10.9.9.1:2380',
    --key-file=/etc/kubernetes/pki/etcd/server.key, '--listen-client-urls=https://127.0.0.1:2379,https://10.9.9.1:2379',
    '--listen-metrics-urls=http://127.0.0.1:2381', '--listen-peer-urls=https://10.9.9.1:2380',
    --name=node-1, --peer-cert-file=/etc/kubernetes/pki/etcd/peer.crt, --peer-client-cert-auth=true,
    --peer-key-file=/etc/kubernetes/pki/etcd/peer.key, --peer-trusted-ca-file=/etc/kubernetes/pki/etcd/ca.crt,
    --snapshot-count=10000, --trusted-ca-file=/etc/kubernetes/pki/etcd/ca.crt, --watch-progress-notify-interval=5s]
  scheduler: [--authentication-kubeconfig=/etc/kubernetes/scheduler.conf, --authorization-kubeconfig=/etc/kubernetes/scheduler.conf,
    --bind-address=127.0.0.1, --kubeconfig=/etc/kubernetes/scheduler.conf, --leader-elect=true]
kubelet:
  apiVersion: kubelet.config.k8s.io/v1beta1
  authentication:
    anonymous: {enabled: false}
    webhook: {cacheTTL: 0s, enabled: true}
    x509: {clientCAFile: /etc/kubernetes/pki/ca.crt}
  authorization:
    mode: Webhook
    webhook: {cacheAuthorizedTTL: 0s, cacheUnauthorizedTTL: 0s}
  cgroupDriver: systemd
  clusterDNS: [10.96.0.10]
  clusterDomain: cluster.local
  containerRuntimeEndpoint: ''
  cpuManagerReconcilePeriod: 0s
  crashLoopBackOff: {}
  evictionPressureTransitionPeriod: 0s
  fileCheckFrequency: 0s
  healthzBindAddress: 127.0.0.1
  healthzPort: 10248
  httpCheckFrequency: 0s
  imageMaximumGCAge: 0s
  imageMinimumGCAge: 0s
  kind: KubeletConfiguration
  logging:
    flushFrequency: 0
    options:
      json: {infoBufferSize: '0'}
      text: {infoBufferSize: '0'}
    verbosity: 0
  memorySwap: {}
  nodeStatusReportFrequency: 0s
  nodeStatusUpdateFrequency: 0s
  rotateCertificates: true
  runtimeRequestTimeout: 0s
  shutdownGracePeriod: 0s
  shutdownGracePeriodCriticalPods: 0s
  staticPodPath: /etc/kubernetes/manifests
  streamingConnectionIdleTimeout: 0s
  syncFrequency: 0s
  volumeStatsAggPeriod: 0s
proxy:
  apiVersion: kubeproxy.config.k8s.io/v1alpha1
  bindAddress: 0.0.0.0
  bindAddressHardFail: false
  clientConnection: {acceptContentTypes: '', burst: 0, contentType: '', kubeconfig: /var/lib/kube-proxy/kubeconfig.conf,
    qps: 0}
  clusterCIDR: ''
  configSyncPeriod: 0s
  conntrack: {maxPerCore: null, min: null, tcpBeLiberal: false, tcpCloseWaitTimeout: null, tcpEstablishedTimeout: null,
    udpStreamTimeout: 0s, udpTimeout: 0s}
  detectLocal: {bridgeInterface: '', interfaceNamePrefix: ''}
  detectLocalMode: ''
  enableProfiling: false
  healthzBindAddress: ''
  hostnameOverride: ''
  iptables: {localhostNodePorts: null, masqueradeAll: false, masqueradeBit: null, minSyncPeriod: 0s,
    syncPeriod: 0s}
  ipvs: {excludeCIDRs: null, minSyncPeriod: 0s, scheduler: '', strictARP: false, syncPeriod: 0s,
    tcpFinTimeout: 0s, tcpTimeout: 0s, udpTimeout: 0s}
  kind: KubeProxyConfiguration
  logging:
    flushFrequency: 0
    options:
      json: {infoBufferSize: '0'}
      text: {infoBufferSize: '0'}
    verbosity: 0
  metricsBindAddress: ''
  mode: ''
  nftables: {masqueradeAll: false, masqueradeBit: null, minSyncPeriod: 0s, syncPeriod: 0s}
  nodePortAddresses: null
  oomScoreAdj: null
  portRange: ''
  showHiddenMetricsForVersion: ''
  winkernel: {enableDSR: false, forwardHealthCheckVip: false, networkName: '', rootHnsEndpointName: '',
    sourceVip: ''}

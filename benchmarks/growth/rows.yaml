# The rows of benchmarks.growth. `@` is the number of a unit or of a list's element; see rows.py.

shared:
  # It fits no node, so a row can have thousands.
  - &pod-spec {nodeSelector: {growth: nowhere}, containers: [{name: c, image: none}]}
  - &labelled {labels: {app: a@}}
  - &selector {matchLabels: {app: a@}}
  - &template {metadata: *labelled, spec: *pod-spec}
  - &job-spec {template: {spec: {<<: *pod-spec, restartPolicy: Never}}}
  - &pod {apiVersion: v1, kind: Pod, metadata: *labelled, spec: *pod-spec}
  # It has an address, as one on another node would.
  - &addressed-pod {<<: *pod, spec: {<<: *pod-spec, schedulerName: none}, status: {podIP: 198.18.@.@}}
  - &service {apiVersion: v1, kind: Service, spec: {selector: {app: a@}, ports: [{port: 80}]}}
  - &deployment {apiVersion: apps/v1, kind: Deployment, spec: {selector: *selector, template: *template}}
  - &volume {apiVersion: v1, kind: PersistentVolume, spec: {storageClassName: growth, capacity: {storage: 1Gi}, accessModes: [ReadWriteOnce], csi: {driver: growth.example, volumeHandle: v@}}}
  - &claim-spec {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
  - &devices {devices: {requests: [{name: a, exactly: {deviceClassName: growth-@}}]}}
  - &rules [{apiGroups: [growth.example], resources: [things@], verbs: [get]}]
  - &subjects [{kind: User, name: growth-@}]
  - &matched [{operations: [CREATE], apiGroups: [growth.example], apiVersions: [v1], resources: [things@]}]
  - &webhooks [{name: a.growth.example, sideEffects: None, admissionReviewVersions: [v1], clientConfig: {service: {namespace: default, name: none}}, rules: *matched}]
  - &backend {service: {name: growth-@, port: {number: 80}}}
  - &sleeper {name: c@, image: mk8s.local/host, command: [sleep, "9999"]}

kinds:
  ConfigMap: [{apiVersion: v1, kind: ConfigMap, data: {a: b}}]
  Secret: [{apiVersion: v1, kind: Secret, stringData: {a: b}}]
  ServiceAccount: [{apiVersion: v1, kind: ServiceAccount}]
  Namespace: [{apiVersion: v1, kind: Namespace}]
  Event: [{apiVersion: v1, kind: Event, involvedObject: {kind: Pod, name: p@, namespace: default}, reason: Growth}]
  Lease: [{apiVersion: coordination.k8s.io/v1, kind: Lease, spec: {holderIdentity: a}}]
  Pod: [*pod]
  PodTemplate: [{apiVersion: v1, kind: PodTemplate, template: *template}]
  Node: [{apiVersion: v1, kind: Node, spec: {unschedulable: true}}]
  ReplicationController: [{apiVersion: v1, kind: ReplicationController, spec: {template: *template}}]
  ReplicaSet: [{apiVersion: apps/v1, kind: ReplicaSet, spec: {selector: *selector, template: *template}}]
  Deployment: [*deployment]
  StatefulSet: [{apiVersion: apps/v1, kind: StatefulSet, spec: {selector: *selector, template: *template}}]
  DaemonSet: [{apiVersion: apps/v1, kind: DaemonSet, spec: {selector: *selector, template: *template}}]
  ControllerRevision: [{apiVersion: apps/v1, kind: ControllerRevision, revision: 1, data: {a: b}}]
  Job: [{apiVersion: batch/v1, kind: Job, spec: *job-spec}]
  CronJob: [{apiVersion: batch/v1, kind: CronJob, spec: {schedule: 0 0 29 2 *, jobTemplate: {spec: *job-spec}}}]
  HorizontalPodAutoscaler and Deployment:
    - *deployment
    - {apiVersion: autoscaling/v2, kind: HorizontalPodAutoscaler, spec: {maxReplicas: 2, scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: growth-@}}}
  PodDisruptionBudget and Pod: [*pod, {apiVersion: policy/v1, kind: PodDisruptionBudget, spec: {minAvailable: 1, selector: *selector}}]
  LimitRange: [{apiVersion: v1, kind: LimitRange, spec: {limits: [{type: Container, default: {cpu: "1"}}]}}]
  ResourceQuota: [{apiVersion: v1, kind: ResourceQuota, spec: {hard: {pods: "9999"}}}]
  PriorityClass: [{apiVersion: scheduling.k8s.io/v1, kind: PriorityClass, value: "@@"}]
  RuntimeClass: [{apiVersion: node.k8s.io/v1, kind: RuntimeClass, handler: runc}]

  Service and Pod: [*service, *addressed-pod]
  Endpoints: [{apiVersion: v1, kind: Endpoints, subsets: [{addresses: [{ip: 198.18.@.@}], ports: [{port: 80}]}]}]
  EndpointSlice: [{apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, addressType: IPv4, endpoints: [{addresses: [198.18.@.@]}]}]
  ServiceCIDR: [{apiVersion: networking.k8s.io/v1, kind: ServiceCIDR, spec: {cidrs: [100.@.@.0/24]}}]
  IPAddress: [{apiVersion: networking.k8s.io/v1, kind: IPAddress, metadata: {name: 198.19.@.@}, spec: {parentRef: {group: growth.example, resource: things, name: t@}}}]
  NetworkPolicy and Pod:
    - *addressed-pod
    - {apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, spec: {podSelector: *selector, ingress: [{from: [{podSelector: *selector}]}]}}
  Ingress and Service:
    - *service
    - {apiVersion: networking.k8s.io/v1, kind: Ingress, spec: {rules: [{host: site-@.example, http: {paths: [{path: /, pathType: Prefix, backend: *backend}]}}]}}
  Ingress, all of one host:
    - {apiVersion: networking.k8s.io/v1, kind: Ingress, spec: {rules: [{host: site.example, http: {paths: [{path: /p@, pathType: Prefix, backend: *backend}]}}]}}
  IngressClass: [{apiVersion: networking.k8s.io/v1, kind: IngressClass, spec: {controller: growth.example/none}}]
  HTTPRoute and Service:
    - *service
    - {apiVersion: gateway.networking.k8s.io/v1, kind: HTTPRoute, spec: {parentRefs: [{name: shared}], hostnames: [site-@.example], rules: [{backendRefs: [{name: growth-@, port: 80}]}]}}
  Gateway and GatewayClass:
    - {apiVersion: gateway.networking.k8s.io/v1, kind: GatewayClass, spec: {controllerName: growth.example/none}}
    - {apiVersion: gateway.networking.k8s.io/v1, kind: Gateway, spec: {gatewayClassName: growth-@, listeners: [{name: a, port: 80, protocol: HTTP}]}}
  ReferenceGrant: [{apiVersion: gateway.networking.k8s.io/v1beta1, kind: ReferenceGrant, spec: {from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: n@}], to: [{group: "", kind: Service}]}}]

  PersistentVolume and PersistentVolumeClaim: [*volume, {apiVersion: v1, kind: PersistentVolumeClaim, spec: {<<: *claim-spec, storageClassName: growth}}]
  PersistentVolumeClaim, provisioned: [{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {annotations: {volume.kubernetes.io/selected-node: node-1}}, spec: *claim-spec}]
  StorageClass: [{apiVersion: storage.k8s.io/v1, kind: StorageClass, provisioner: growth.example/none}]
  VolumeAttributesClass: [{apiVersion: storage.k8s.io/v1, kind: VolumeAttributesClass, driverName: growth.example, parameters: {a: b}}]
  VolumeAttachment: [{apiVersion: storage.k8s.io/v1, kind: VolumeAttachment, spec: {attacher: growth.example, nodeName: none, source: {persistentVolumeName: growth-@}}}]
  CSIDriver: [{apiVersion: storage.k8s.io/v1, kind: CSIDriver, spec: {attachRequired: false}}]
  CSINode: [{apiVersion: storage.k8s.io/v1, kind: CSINode, spec: {drivers: [{name: growth.example, nodeID: n@}]}}]
  CSIStorageCapacity: [{apiVersion: storage.k8s.io/v1, kind: CSIStorageCapacity, storageClassName: growth}]
  DeviceClass and ResourceClaim:
    - {apiVersion: resource.k8s.io/v1, kind: DeviceClass, spec: {}}
    - {apiVersion: resource.k8s.io/v1, kind: ResourceClaim, spec: *devices}
  ResourceClaimTemplate: [{apiVersion: resource.k8s.io/v1, kind: ResourceClaimTemplate, spec: {spec: *devices}}]
  ResourceSlice and DeviceTaintRule:
    - {apiVersion: resource.k8s.io/v1, kind: ResourceSlice, spec: {driver: growth.example, allNodes: true, pool: {name: p@, generation: 1, resourceSliceCount: 1}, devices: [{name: d}]}}
    - {apiVersion: resource.k8s.io/v1, kind: DeviceTaintRule, spec: {deviceSelector: {pool: p@}, taint: {key: growth.example/a, effect: NoExecute}}}

  Role and RoleBinding:
    - {apiVersion: rbac.authorization.k8s.io/v1, kind: Role, rules: *rules}
    - {apiVersion: rbac.authorization.k8s.io/v1, kind: RoleBinding, subjects: *subjects, roleRef: {kind: Role, name: growth-@}}
  ClusterRole and ClusterRoleBinding:
    - {apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRole, rules: *rules}
    - {apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRoleBinding, subjects: *subjects, roleRef: {kind: ClusterRole, name: growth-@}}
  ClusterRole, aggregated to view:
    - {apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRole, metadata: {labels: {rbac.authorization.k8s.io/aggregate-to-view: "true"}}, rules: *rules}
  CertificateSigningRequest:
    - {apiVersion: certificates.k8s.io/v1, kind: CertificateSigningRequest, spec: {signerName: growth.example/none, usages: [client auth], request: LS0tLS1CRUdJTiBDRVJUSUZJQ0FURSBSRVFVRVNULS0tLS0KTUlISU1IQUNBUUF3RGpFTU1Bb0dBMVVFQXd3RFlXNXVNRmt3RXdZSEtvWkl6ajBDQVFZSUtvWkl6ajBEQVFjRApRZ0FFbUlDVTN6cFkza0M0RkhHK1BPSS9jczdxSXV0cEx0ZzZTY3dra1d1Y3hJRlFWQlNDOEU2WDNTUTBCVlFICjNzUlF5VitodWpqWXBhNGpMcllMNUhIa3ZxQUFNQW9HQ0NxR1NNNDlCQU1DQTBnQU1FVUNJUURyMmNINHFPcmcKdkh0KytpS3lrUjlaVkhUUzkyWU1Lc3ZmY3c5eS90M0xxUUlnYzlweHZKbjFveU10c09xU0pYTlhWajRjWXg2SgpzenJPdE50ZFpaMEJzblk9Ci0tLS0tRU5EIENFUlRJRklDQVRFIFJFUVVFU1QtLS0tLQo=}}
  CustomResourceDefinition:
    - apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: things@.growth.example}
      spec: {group: growth.example, scope: Namespaced, names: {plural: things@, kind: Thing@}, versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]}
  APIService: [{apiVersion: apiregistration.k8s.io/v1, kind: APIService, metadata: {name: v1.g@.growth.example}, spec: {group: g@.growth.example, version: v1, groupPriorityMinimum: 100, versionPriority: 10}}]
  MutatingWebhookConfiguration: [{apiVersion: admissionregistration.k8s.io/v1, kind: MutatingWebhookConfiguration, webhooks: *webhooks}]
  ValidatingWebhookConfiguration: [{apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingWebhookConfiguration, webhooks: *webhooks}]
  ValidatingAdmissionPolicy and its binding:
    - {apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingAdmissionPolicy, spec: {matchConstraints: {resourceRules: *matched}, validations: [{expression: "@ >= 0"}]}}
    - {apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingAdmissionPolicyBinding, spec: {policyName: growth-@, validationActions: [Deny]}}
  MutatingAdmissionPolicy and its binding:
    - {apiVersion: admissionregistration.k8s.io/v1, kind: MutatingAdmissionPolicy, spec: {matchConstraints: {resourceRules: *matched}, reinvocationPolicy: Never, mutations: [{patchType: JSONPatch, jsonPatch: {expression: "[JSONPatch{op: 'add', path: '/a', value: @}]"}}]}}
    - {apiVersion: admissionregistration.k8s.io/v1, kind: MutatingAdmissionPolicyBinding, spec: {policyName: growth-@}}
  FlowSchema and PriorityLevelConfiguration:
    - {apiVersion: flowcontrol.apiserver.k8s.io/v1, kind: PriorityLevelConfiguration, spec: {type: Limited, limited: {nominalConcurrencyShares: 1, limitResponse: {type: Reject}}}}
    - {apiVersion: flowcontrol.apiserver.k8s.io/v1, kind: FlowSchema, spec: {priorityLevelConfiguration: {name: growth-@}, rules: [{subjects: [{kind: User, user: {name: growth-@}}], nonResourceRules: [{verbs: [get], nonResourceURLs: [/a]}]}]}}

pod lists:
  containers: {containers: *sleeper}
  initContainers: {initContainers: {<<: *sleeper, command: ["true"]}}
  volumes and volumeMounts: {volumes: {name: v@, emptyDir: {}}, container.volumeMounts: {name: v@, mountPath: /mnt/v@}}
  tolerations: {tolerations: {key: k@, operator: Exists}}
  hostAliases: {hostAliases: {ip: 198.18.@.@, hostnames: [h@]}}
  imagePullSecrets: {imagePullSecrets: {name: s@}}
  readinessGates: {readinessGates: {conditionType: growth.example/c@}}
  topologySpreadConstraints: {topologySpreadConstraints: {topologyKey: k@, maxSkew: 1, whenUnsatisfiable: ScheduleAnyway}}
  command and args: {container.command: c@, container.args: a@}
  env: {container.env: {name: V@, value: $(V0)}}
  envFrom: {container.envFrom: {configMapRef: {name: c@, optional: true}}}
  ports: {container.ports: {name: p@, containerPort: "@@"}}

commands:
  apply: [apply, -f, FILE]
  diff: [diff, -f, FILE]
  get: [get, pods, -o, wide]
  get -o yaml: [get, pods, -o, yaml]
  describe: [describe, pods]
  label: [label, pods, --all, a=b]
  events: [events]
  why: [why]
  delete: [delete, -f, FILE]

left out:
  ClusterTrustBundle: needs a certificate
  PodCertificateRequest: needs a running pod and a signer
  StorageVersionMigration: each rewrites a whole resource
  ephemeralContainers: cannot be set in a new pod
  schedulingGates: keep the pod from running
  resourceClaims: need a driver
  container.volumeDevices: need block devices
  container.resizePolicy: has at most two elements
  container.restartPolicyRules: has at most 20 elements

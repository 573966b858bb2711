# Shrunk scripts that once showed a difference. The lines of each transcript that match `keep` are in api_recordings.txt.
generateName is checked in an update, and named in a conflict:
  kind: configmaps
  keep: '^(create|merge)( \d|/message|/metadata/name)'
  steps:
    - {verb: create, name: g10, generate: '-'}
    - {verb: create, name: g10, edit: {metadata/generateName: other-}}
    - {verb: merge, name: g10, edit: {metadata/generateName: Not/valid}}
errors in a pod's generateName come before those in its spec:
  kind: pods
  keep: '^merge( \d|/message)'
  steps: [{verb: create, name: a}, {verb: merge, name: a, edit: {metadata/generateName: Not/valid, spec/hostname: h}}]
an error quotes a strategic patch without the nulls that had nothing to remove:
  kind: configmaps
  keep: '^strategic/message'
  steps:
    - {verb: create, name: a}
    - verb: strategic
      name: a
      query: {fieldValidation: Strict}
      patch: {metadata: {annotations: {a: null}, labels: {a: null}}, unknown: 1}
    - verb: strategic
      name: a
      patch: {metadata: {$setElementOrder/finalizers: [a.io/x], finalizers: [a.io/x], annotations: {a: null}}, data: 1}
a failed precondition names an Event by its core group:
  kind: events
  keep: '^delete/(message|details)'
  steps:
    - {verb: create, name: a}
    - {verb: delete, name: a, version: v2, options: {preconditions: {uid: other}}}
a write to the status keeps its generateName:
  kind: resourceclaims
  keep: '^merge( \d|/metadata/generateName)'
  steps: [{verb: create, name: a}, {verb: merge, name: a, subresource: status, edit: {metadata/generateName: other-}}]
no kind accepts a generateName with a slash:
  kind: poddisruptionbudgets
  keep: '^create( \d|/message)'
  steps: [{verb: create, name: a, edit: {metadata/generateName: a/b}}]
pretty applies to metadata and to a deleted collection:
  kind: configmaps
  keep: '^\w+ \d'
  steps:
    - {verb: create, name: a, accept: metadata, query: {pretty: true}}
    - {verb: deletecollection, query: {pretty: true}}
a bookmark's row includes the object, and a legacy watch has a list's options:
  kind: configmaps
  keep: '^(watch \d|BOOKMARK/rows/0/object/kind)'
  steps:
    - verb: watch
      accept: table
      query: &streaming {sendInitialEvents: true, resourceVersionMatch: NotOlderThan, allowWatchBookmarks: true, includeObject: Object}
    - {verb: watch, legacy_path: true, query: *streaming}
    - {verb: drain}
reviews check their selectors and metadata:
  kind: pods
  keep: '^call( \d|/message|/status/eval|/metadata(=|/name|.*/time)|/spec=)'
  steps:
    - &review
      verb: call
      method: POST
      path: /apis/authorization.k8s.io/v1/selfsubjectaccessreviews
      body: {metadata: {namespace: RUN}, spec: {resourceAttributes: {labelSelector: {rawSelector: a b}}}}
    - <<: *review
      body: {spec: {resourceAttributes: {labelSelector: {}, fieldSelector: {rawSelector: a=b, requirements: [{key: '', operator: In}]}}}}
    - <<: *review
      body: {spec: {resourceAttributes: {fieldSelector: {requirements: [{key: a, operator: In, values: [b]}, {key: a, operator: Near}]}}}}
    - {<<: *review, path: /apis/authorization.k8s.io/v1/selfsubjectrulesreviews, body: {spec: {namespace: RUN}}}
    - {<<: *review, path: /apis/authentication.k8s.io/v1/selfsubjectreviews, body: {metadata: {name: a}}}
bindings and streams are refused without a kubelet:
  kind: pods
  keep: '^call( \d|/message)'
  steps:
    - &post {verb: call, method: POST, path: /api/v1/nodes, body: {metadata: {name: RUN}}}
    - <<: *post
      path: /api/v1/namespaces/RUN/pods
      body: {metadata: {name: a}, spec: {initContainers: [{name: i, image: i}], containers: [{name: c, image: i}, {name: d, image: i}]}}
    - &log {verb: call, method: GET, path: /api/v1/namespaces/RUN/pods/a/log}
    - {<<: *log, query: {container: c}}
    - {<<: *log, query: {tailLines: a, sinceTime: b}}
    - {<<: *log, query: {limitBytes: a, sinceSeconds: b, sinceTime: c}}
    - {<<: *log, query: {sinceSeconds: 5, sinceTime: '2020-01-01T00:00:00Z'}}
    - {<<: *log, query: {sinceSeconds: 0, sinceTime: '2020-01-01T00:00:00Z'}}
    - {<<: *log, path: /api/v1/namespaces/RUN/pods/a/portforward, query: {ports: '80,65536'}}
    - {<<: *post, path: /api/v1/namespaces/RUN/pods/a/binding, body: {metadata: {name: a, resourceVersion: '1'}, target: {name: RUN}}}
    - {<<: *post, path: /api/v1/namespaces/RUN/bindings, body: {target: {name: RUN}}}
    - {<<: *post, path: /api/v1/namespaces/RUN/bindings, body: {metadata: {name: a, uid: '1'}, target: {name: RUN}}}
    - {<<: *log, path: /api/v1/namespaces/RUN/pods/a/exec, query: {container: c}}
a Service that is no longer a LoadBalancer loses that status:
  kind: services
  keep: '^merge( \d|/status)'
  steps:
    - {verb: create, name: a, edit: {spec/type: LoadBalancer}}
    - {verb: merge, name: a, subresource: status, edit: {status/loadBalancer: {ingress: [{hostname: a.example}]}}}
    - {verb: merge, name: a, edit: {metadata/labels/tier: web}}
    - {verb: merge, name: a, edit: {spec/type: NodePort}}
the first write that changes nothing stores a CRD's new default:
  kind: lamps
  keep: '^(merge|delete|get)( \d|/metadata/resourceVersion|/spec/extra)'
  steps:
    - {verb: create, name: a}
    - {verb: create, name: b, edit: {metadata/finalizers: [a.io/x]}}
    - {verb: delete, name: b}
    - {verb: redefine, version: both, edit: {schema/openAPIV3Schema/properties/spec/properties/extra: {type: string, default: new}}}
    - {verb: get, name: a}
    - {verb: merge, name: a}
    - {verb: merge, name: a}
    - {verb: delete, name: b}
    - {verb: delete, name: b}
the items of a custom list name their kind:
  kind: lamps
  keep: 'items/0/(kind|apiVersion)'
  steps: [{verb: create, name: a}, {verb: list, version: v2}, {verb: deletecollection}]
only orphanDependents=false is answered with 202:
  kind: configmaps
  keep: '^delete \d'
  steps:
    - {verb: create, name: a, edit: {metadata/finalizers: [a.io/x]}}
    - {verb: delete, name: a, options: {propagationPolicy: Foreground}}
    - {verb: delete, name: a, options: {orphanDependents: false}}
a removed object is returned as it was stored:
  kind: serviceaccounts
  keep: '^delete( |/metadata/finalizers)'
  steps:
    - {verb: create, name: a, edit: {metadata/finalizers: [orphan]}}
    - {verb: delete, name: a, options: {propagationPolicy: Background}}
only the first deletion of a namespace sets its policy:
  kind: namespaces
  keep: '^delete( |/metadata/finalizers|/status/phase)'
  steps:
    - {verb: create, name: a}
    - {verb: delete, name: a, options: {orphanDependents: false}}
    - {verb: delete, name: a, options: {propagationPolicy: Orphan}}
a namespace without finalizers is marked before it is removed:
  kind: namespaces
  keep: '^(delete|get)( |/status/phase)'
  steps:
    - {verb: create, name: a}
    - {verb: update, name: a, subresource: finalize, base: current, edit: {spec/finalizers: []}}
    - {verb: delete, name: a}
    - {verb: get, name: a}
    - {verb: delete, name: a}
    - {verb: get, name: a}
finalize writes and validates metadata:
  kind: namespaces
  keep: '^update( |/metadata/labels/tier)'
  steps:
    - {verb: create, name: a}
    - {verb: update, name: a, subresource: finalize, edit: {metadata/labels/tier: web}}
    - {verb: update, name: a, subresource: finalize, edit: {metadata/labels/tier: not valid}}
an update creates an object unless it names a UID:
  kind: leases
  keep: '^update( |/reason)'
  steps:
    - {verb: create, name: a}
    - {verb: delete, name: a}
    - {verb: update, name: a, base: first}
    - {verb: update, name: a, base: first, edit: {metadata/uid: null}}
a kind that counts no generation keeps the client's:
  kind: configmaps
  keep: '^create/metadata/generation'
  steps: [{verb: create, name: a, edit: {metadata/generation: 7}}]
an EndpointSlice's generation counts labels and not annotations:
  kind: endpointslices
  keep: '^merge/metadata/generation'
  steps:
    - {verb: create, name: a}
    - {verb: merge, name: a, edit: {metadata/annotations/note: "1"}}
    - {verb: merge, name: a, edit: {metadata/labels/tier: web}}
a CSIDriver's generation counts its whole spec:
  kind: csidrivers
  keep: '^merge/metadata/generation'
  steps: [{verb: create, name: a}, {verb: merge, name: a, edit: {spec/podInfoOnMount: true}}]
a PodTemplate's generation counts its template:
  kind: podtemplates
  keep: '/metadata/generation'
  steps: [{verb: create, name: a}, {verb: merge, name: a, edit: {template/spec/hostname: h}}]
the writer of a certificate request's status owns no conditions:
  kind: certificatesigningrequests
  keep: '^merge( |.*f:conditions|/status/conditions/0/type)'
  steps:
    - {verb: create, name: a}
    - {verb: merge, name: a, subresource: status, edit: {status/conditions: [{type: Other, status: "True"}]}}
a manager may apply in another version than before:
  kind: lamps
  keep: '^apply( |/apiVersion|/spec/word)'
  steps:
    - {verb: apply, name: a, version: v2, query: {fieldManager: bob}, edit: {spec/word: a}}
    - {verb: apply, name: a, query: {fieldManager: bob}}
scaling in one version keeps the managers of another:
  kind: lamps
  keep: '^get/.*/f:(run|replicas)='
  steps:
    - {verb: create, name: a}
    - {verb: merge, name: a, version: v2, subresource: scale, edit: {spec/replicas: 5}}
    - {verb: get, name: a}
a pod's subresources leave its metadata alone:
  kind: pods
  keep: '^strategic( |/metadata/labels)'
  steps:
    - {verb: create, name: a}
    - {verb: strategic, name: a, subresource: ephemeralcontainers, edit: {metadata/labels/tier: web}}
    - {verb: strategic, name: a, subresource: resize, edit: {metadata/labels/tier: db}}
another deletion of a pod without a grace period changes its policy:
  kind: pods
  keep: '^(delete|get)( |/metadata/finalizers)'
  steps:
    - {verb: create, name: a, edit: {metadata/finalizers: [orphan]}}
    - {verb: delete, name: a}
    - {verb: delete, name: a, options: {propagationPolicy: Foreground}}
    - {verb: delete, name: a, options: {propagationPolicy: Background}}
    - {verb: get, name: a}
a terminating pod that has finished gets the grace period that is asked for:
  kind: pods
  keep: '^delete/metadata/deletionGrace'
  steps:
    - {verb: create, name: a, edit: {spec/nodeName: n}}
    - {verb: delete, name: a, options: {gracePeriodSeconds: 2000}}
    - {verb: merge, name: a, subresource: status, edit: {status/phase: Failed}}
    - {verb: delete, name: a, options: {gracePeriodSeconds: 3000}}
    - {verb: delete, name: a, options: {gracePeriodSeconds: 900}}
a Job's counters and times:
  kind: jobs
  keep: &causes '^merge( |/details/causes)'
  steps:
    - {verb: create, name: a}
    - {verb: merge, name: a, subresource: status, edit: {status/active: -1, status/terminating: -1, status/ready: 1}}
    - {verb: merge, name: a, subresource: status, edit: {status/uncountedTerminatedPods: {succeeded: [a, ""], failed: [a]}}}
    - {verb: merge, name: a, subresource: status, edit: {status/failed: 2, status/succeeded: 2, status/startTime: &day2 "2020-01-02T00:00:00Z"}}
    - {verb: merge, name: a, subresource: status, edit: {status/failed: 1, status/succeeded: null, status/startTime: &day3 "2020-01-03T00:00:00Z"}}
    - {verb: merge, name: a, subresource: status, edit: {status/completionTime: "2020-01-01T00:00:00Z"}}
    - {verb: merge, name: a, subresource: status, edit: {status/completedIndexes: "0", status/failedIndexes: ""}}
    - {verb: merge, name: a, edit: {spec/suspend: true}}
    - {verb: merge, name: a, subresource: status, edit: {status/startTime: null}}
a Job's conditions:
  kind: jobs
  keep: *causes
  steps:
    - {verb: create, name: a}
    - verb: merge
      name: a
      subresource: status
      edit:
        status/conditions: [&complete {type: Complete, status: "True"}, &failed {type: Failed, status: "True"}]
        status/active: 1
        status/terminating: 1
        status/uncountedTerminatedPods: {failed: [a]}
    - verb: merge
      name: a
      subresource: status
      edit: {status/conditions: [&met {type: SuccessCriteriaMet, status: "True"}, {type: FailureTarget, status: "True"}, *complete, *failed]}
    - {verb: merge, name: a, subresource: status, edit: {status/conditions: [*met, *complete], status/startTime: *day2, status/completionTime: *day2}}
    - {verb: merge, name: a, subresource: status, edit: {status/completionTime: *day3}}
    - {verb: merge, name: a, subresource: status, edit: {status/conditions: null}}
a Job's indexes:
  kind: jobs
  keep: *causes
  steps:
    - {verb: create, name: a, edit: {spec/completionMode: Indexed, spec/completions: 6, spec/parallelism: 6, spec/backoffLimitPerIndex: 1}}
    - {verb: merge, name: a, subresource: status, edit: {status/completedIndexes: "2,1", status/failedIndexes: "6"}}
    - {verb: merge, name: a, subresource: status, edit: {status/completedIndexes: "0,2-4", status/failedIndexes: "1,x,3-5"}}
    - {verb: merge, name: a, subresource: status, edit: {status/completedIndexes: "0,2", status/failedIndexes: "1", status/succeeded: 2}}
    - {verb: merge, name: a, subresource: status, edit: {status/completedIndexes: "0", status/succeeded: 1}}
an Event does not wait for the garbage collector:
  kind: events
  keep: '^get '
  steps: [{verb: create, name: a, edit: {metadata/finalizers: [orphan]}}, {verb: delete, name: a}, {verb: get, name: a}]
a DaemonSet's status cannot drop its template generation:
  kind: daemonsets
  keep: '^update/metadata/annotations'
  steps: [{verb: create, name: a}, {verb: update, name: a, subresource: status}]
a certificate request cannot be both approved and denied:
  kind: certificatesigningrequests
  keep: *causes
  steps:
    - {verb: create, name: a}
    - {verb: merge, name: a, subresource: approval, edit: {status/conditions: [{type: Approved, status: "True"}, {type: Denied, status: "True"}]}}
a quota's scopes cannot be removed:
  kind: resourcequotas
  keep: *causes
  steps: [{verb: create, name: a, edit: {spec/scopes: [BestEffort]}}, {verb: merge, name: a, edit: {spec/scopes: null}}]
an update validates the finalizers that it adds:
  kind: deviceclasses
  keep: *causes
  steps:
    - {verb: create, name: a}
    - {verb: merge, name: a, edit: {metadata/finalizers: [orphan, foregroundDeletion]}}
    - {verb: merge, name: a, edit: {metadata/finalizers: [a.io/]}}
the dry run of a create has the resourceVersion that was sent, or none:
  kind: configmaps
  keep: '^\w+ \d|/resourceVersion'
  steps:
    - {verb: create, name: a, query: {dryRun: All}, accept: metadata}
    - {verb: create, name: a, query: {dryRun: All}, accept: table}
    - {verb: create, name: a, query: {dryRun: All}, edit: {metadata/resourceVersion: "1"}}
    - {verb: apply, name: a, query: {dryRun: All, fieldManager: ann}, precondition: resourceVersion}
the dry run of a create in another version has no resourceVersion:
  kind: lamps
  keep: '^\w+ \d|/resourceVersion'
  steps: [{verb: create, name: a, version: v2, query: {dryRun: All}, accept: metadata}]
a patch of a status checks the UID:
  kind: volumeattachments
  keep: *causes
  steps: [{verb: create, name: a}, {verb: merge, name: a, subresource: status, precondition: uid}]
a patch of a part of a pod checks the UID:
  kind: pods
  keep: *causes
  steps:
    - {verb: create, name: a}
    - {verb: merge, name: a, subresource: resize, precondition: uid}
    - {verb: merge, name: a, subresource: ephemeralcontainers, precondition: uid}
a limit does not make the list of one name exact:
  kind: podtemplates
  keep: '^item/metadata/generation'
  steps:
    - {verb: create, name: a}
    - {verb: json, name: a, edit: {template/spec/restartPolicy: Never}}
    - {verb: list, since: 1, query: {only: a, limit: 2}}
    - {verb: list, since: 1, query: {exclude: b, limit: 2}}
a patch of a scale checks the UID, and warns of the template:
  kind: statefulsets
  keep: '^merge( |/details/kind)'
  steps:
    - {verb: create, name: a, edit: {spec/template/spec/containers/0/resources: {limits: {memory: 100m}}}}
    - {verb: merge, name: a, subresource: scale, edit: {spec/replicas: 3}, precondition: uid}
    - {verb: merge, name: a, subresource: scale, edit: {spec/replicas: 3}}
    - {verb: merge, name: a, subresource: scale, edit: {spec/replicas: 3}}
a list of Events has pages at any resourceVersion, and no empty strings in events.k8s.io:
  kind: events
  keep: '^list( |/items/0/reporting)'
  steps:
    - {verb: create, name: a}
    - {verb: create, name: b}
    - {verb: list, query: {resourceVersion: "0", limit: 1}}
    - {verb: list, version: v2}
an error is JSON for a client that accepts only metadata:
  kind: configmaps
  keep: '^get '
  steps: [{verb: get, name: a, accept: protobuf-metadata}]
a watch sees the objects of a deleted CRD go, even if its versions differ:
  kind: lamps
  keep: '^DELETED/metadata/name'
  steps:
    - {verb: redefine, edit: {schema/openAPIV3Schema/properties/spec/properties/size/maximum: 8}}
    - {verb: undefine}
a JSON patch replaces and copies a missing member, but not one of a missing object:
  kind: configmaps
  keep: '^json |^json/metadata/labels/(other|copied)'
  steps:
    - {verb: create, name: a, edit: {}}
    - {verb: json, name: a, patch: [{op: replace, path: /metadata/labels/other, value: db}]}
    - {verb: json, name: a, patch: [{op: copy, from: /metadata/labels/missing, path: /metadata/labels/copied}]}
    - {verb: json, name: a, patch: [{op: replace, path: /metadata/missing/other, value: db}]}
a write to an Event drops the managers of its other API group, even if it changes nothing:
  kind: events
  keep: '^(json|apply)( |/metadata/managedFields/.*/fieldsType)'
  steps:
    - {verb: create, name: a, query: {fieldManager: ann}}
    - {verb: json, name: a, version: v2, patch: [{op: add, path: /metadata/labels/tier, value: db}]}
    - {verb: apply, name: a, edit: {metadata/labels/tier: web}, query: {fieldManager: bob}}
    - {verb: json, name: a, version: v2, patch: []}
a scale takes the replicas from no manager of a version without that subresource:
  kind: lamps
  keep: '^get/.*f:replicas'
  steps:
    - {verb: apply, name: a, query: {fieldManager: ann}}
    - {verb: redefine, edit: {subresources/scale: null}}
    - {verb: merge, name: a, version: v2, subresource: scale, edit: {spec/replicas: 3}}
    - {verb: get, name: a}
only autoscaling/v2 omits a current count of zero:
  kind: horizontalpodautoscalers
  keep: '^get/status/\w+Replicas'
  steps:
    - {verb: create, name: a}
    - {verb: get, name: a, version: v2}
    - {verb: merge, name: a, subresource: status, edit: {status/desiredReplicas: 2}}
    - {verb: get, name: a, version: v2}
    - {verb: get, name: a}
the update that completes the deletion of a Service shows a new node port:
  kind: services
  keep: '^json( |.*nodePort=)'
  steps:
    - {verb: create, name: a, edit: {metadata/finalizers: [a.io/x]}}
    - {verb: delete, name: a}
    - {verb: json, name: a, edit: {metadata/finalizers: null, spec/type: NodePort}}
events.k8s.io validates Events strictly:
  kind: events
  keep: '^(create|merge)( |/details/(causes|group))'
  steps:
    - verb: create
      name: a
      version: v2
      edit: {involvedObject: null, message: null, regarding: {namespace: other}, type: X, deprecatedCount: 1, series: {count: 1}}
    - verb: create
      name: a
      version: v2
      edit: &event {involvedObject: null, message: null, regarding: {namespace: other}, eventTime: "2024-01-01T00:00:00.000001Z"}
    - {verb: create, name: a, version: v2, edit: {<<: *event, action: A, reportingController: a.io/c, reportingInstance: c}}
    - {verb: merge, name: a, version: v2, edit: {note: other, reportingController: a.io/d}}
    - {verb: merge, name: a, version: v2, edit: {series: {count: 2, lastObservedTime: "2024-01-01T00:00:01.000001Z"}}}
    - {verb: merge, name: a, edit: {message: other}}
the annotations of an autoscaling/v1 autoscaler have v1's field names:
  kind: horizontalpodautoscalers
  keep: '^(merge |get/(spec/(metrics|behavior)|status/currentMetrics/|metadata/annotations))'
  steps:
    - verb: create
      name: a
      version: v2
      edit:
        spec/behavior: {scaleDown: {stabilizationWindowSeconds: 5}}
        spec/metrics:
          - {type: Resource, resource: {name: cpu, target: {type: Utilization, averageUtilization: 50}}}
          - {type: Pods, pods: {metric: {name: p, selector: {matchLabels: {a: b}}}, target: {type: AverageValue, averageValue: "1"}}}
          - {type: Object, object: {describedObject: {kind: Service, name: s}, metric: {name: o}, target: {type: Value, value: "2"}}}
          - {type: External, external: {metric: {name: e}, target: {type: AverageValue, averageValue: "3"}}}
          - {type: ContainerResource, containerResource: {name: cpu, container: c, target: {type: Utilization, averageUtilization: 4}}}
    - verb: merge
      name: a
      version: v2
      subresource: status
      edit:
        status/currentMetrics:
          - {type: Resource, resource: {name: cpu, current: {averageUtilization: 7}}}
          - {type: External, external: {metric: {name: e}, current: {averageValue: "8"}}}
    - {verb: get, name: a}
    - {verb: merge, name: a, edit: {spec/maxReplicas: 4}}
    - {verb: get, name: a, version: v2}
an update that changes nothing completes the deletion of a namespace without finalizers:
  kind: namespaces
  keep: '^(update|get) '
  steps:
    - {verb: create, name: a}
    - {verb: update, name: a, subresource: finalize, base: current, edit: {spec/finalizers: []}}
    - {verb: delete, name: a}
    - {verb: get, name: a}
    - {verb: update, name: a, base: current}
    - {verb: get, name: a}
a TokenRequest must agree with its service account and its bound object:
  kind: pods
  keep: '^post( |/message|/metadata/labels)|^claims/kubernetes.io/node|^review/user/extra/.*/node-'
  steps:
    - {verb: call, method: POST, path: /api/v1/namespaces/RUN/serviceaccounts, body: {metadata: {name: a}}}
    - verb: call
      method: POST
      path: /api/v1/namespaces/RUN/pods
      body: {metadata: {name: a}, spec: {containers: [{name: c, image: i}], serviceAccountName: a, nodeName: missing}}
    - &token {verb: call, method: POST, path: /api/v1/namespaces/RUN/serviceaccounts/a/token, body: {spec: {}}}
    - {<<: *token, body: {spec: {}, metadata: {name: b}}}
    - {<<: *token, body: {spec: {}, metadata: {namespace: default}}}
    - {<<: *token, body: {spec: {}, metadata: {uid: "1"}}}
    - {<<: *token, body: {spec: {}, metadata: {uid: CURRENT, labels: {a: b}}}}
    - {<<: *token, body: {spec: {boundObjectRef: {}}}}
    - {<<: *token, body: {spec: {boundObjectRef: {kind: Pod}}}}
    - {<<: *token, body: {spec: {boundObjectRef: {kind: Pod, name: a/b}}}}
    - {<<: *token, body: {spec: {boundObjectRef: {apiVersion: apps/v1, kind: Pod, name: a}}}}
    - {<<: *token, body: {spec: {boundObjectRef: {apiVersion: v2, kind: Pod, name: a}}}}
only gzip without parameters asks for compression:
  kind: configmaps
  keep: '^get '
  steps:
    - {verb: create, name: a, edit: {metadata/annotations/large: <large>}}
    - {verb: get, name: a, headers: {Accept-Encoding: "br , gzip"}}
    - {verb: get, name: a, headers: {Accept-Encoding: "gzip;q=0"}}
a watch of one name refuses a field selector for others:
  kind: configmaps
  keep: '^watch( |/message)|^ADDED/metadata/name'
  steps:
    - {verb: watch, name: a, legacy_path: true, query: {exclude: a}}
    - {verb: watch, name: a, legacy_path: true, query: {only: a}, websocket: []}
    - {verb: create, name: b}
    - {verb: create, name: a}
    - {verb: drain}
the status of a ValidatingAdmissionPolicy is validated, and its conditions outlast a change of the spec:
  kind: validatingadmissionpolicies
  keep: '^merge( |/message|/status/conditions/0/type)|^apply( |/.*,status/fieldsV1/f:metadata)'
  steps:
    - {verb: create, name: a}
    - {verb: merge, name: a, subresource: status, edit: {status/conditions: [{type: A, status: "True"}]}}
    - {verb: merge, name: a, subresource: status, edit: {status/typeChecking: {expressionWarnings: [{fieldRef: " "}]}}}
    - verb: apply
      name: a
      subresource: status
      query: {fieldManager: ann}
      edit: {status/conditions: [{type: A, status: "True", reason: R, lastTransitionTime: "2020-01-01T00:00:00Z"}]}
    - {verb: merge, name: a, edit: {spec/failurePolicy: Ignore}}
    - {verb: merge, name: a, edit: {metadata/generateName: A}}
the cells and refusals of a PriorityLevelConfiguration:
  kind: prioritylevelconfigurations
  keep: '^get/rows/0/cells/[2-5]|^(merge|call)/message'
  steps:
    - {verb: create, name: a}
    - {verb: get, name: a, accept: table}
    - {verb: merge, name: a, subresource: status, edit: {status/conditions: [{status: "True"}]}}
    - {verb: merge, name: a, edit: {metadata/generateName: A}}
    - verb: call
      method: POST
      path: /apis/flowcontrol.apiserver.k8s.io/v1/flowschemas
      body: {metadata: {name: RUN}, spec: {priorityLevelConfiguration: {name: catch-all}}}
    - verb: call
      method: PATCH
      path: /apis/flowcontrol.apiserver.k8s.io/v1/flowschemas/RUN
      headers: {Content-Type: application/merge-patch+json}
      body: {metadata: {generateName: A}}
a write to the status of a ServiceCIDR keeps its metadata:
  kind: servicecidrs
  keep: '^merge( |/message|/metadata/labels)'
  steps:
    - {verb: create, name: a}
    - {verb: merge, name: a, subresource: status, edit: {metadata/labels/tier: web}}
    - {verb: merge, name: a, edit: {spec/cidrs: null}}
a claim keeps a custom data source if an update omits dataSourceRef:
  kind: persistentvolumeclaims
  keep: '^merge( |/spec/dataSource)'
  steps:
    - {verb: create, name: a, edit: {spec/dataSourceRef: {apiGroup: a.example, kind: K, name: a}}}
    - {verb: merge, name: a, edit: {spec/dataSourceRef: null}}
a map that becomes atomic in a manager's version is owned whole after the next update:
  kind: cluster-lamps
  keep: '^merge( |/.*/f:map)'
  steps:
    - {verb: create, version: v2, name: a, edit: {spec/map: {a: "1"}}, query: {fieldManager: bob}}
    - {verb: redefine, version: v2, edit: {schema/openAPIV3Schema/properties/spec/properties/map/x-kubernetes-map-type: atomic}}
    - {verb: merge, name: a}

# Why our answer to a request differs from kube-apiserver 1.36's. The first row whose expression is found in the
# request's name counts. Our answers to these requests are in ours.txt.

# v1.37, which we follow
- why: A HorizontalPodAutoscaler has a generation.
  request: "^(old-)?autoscaler: (create|store|apply|update)"
- why: The field is new.
  request: runningInUserNamespace
- why: "Empty pod-level resources leave the QoS class to the containers, and pod-level requests are defaulted from limits."
  request: '^pod: create spec/resources=\{\}|^small-pod: create spec/resources=\{"limits":\{"ephemeral'
- why: Server-side apply removes a struct that it has emptied, as in v1.34. v1.36 keeps it, and v1.37 has reverted that.
  request: ": apply .*=null$"

# Stored differently, because a change would roll out the workloads that earlier releases stored
- why: "`divisor`, `optional` and a pull policy for an overlong image are not filled in."
  request: 'divisor=null|^small-pod: (create|store)$|image/reference="a{9}'
- why: Claims, and amounts with an exponent, are not rounded up to thousandths. Whatever reads them rounds up.
  request: 'storage="1.0005"|"cpu":"1e-4"'
- why: The annotations that once held init containers are kept. Nothing reads them.
  request: 'pod.beta.kubernetes.io/init-containers|^sources: create .*"container.apparmor'

# Stored differently, to the same effect
- why: A StatefulSet's `maxUnavailable` is not defaulted, and means 1 if left out.
  request: "^stateful-set: (create|store)( spec/updateStrategy(/rollingUpdate)?=.*)?$"
- why: A policy's expressions are checked as it is written, not by a controller.
  request: "^validating-policy: (create$|store|apply|update)"
- why: An empty map or list is no change, and adds no generation.
  request: '^(network-policy|\w+-hook): apply .*=(\{\}|\[\])$'
- why: A CSINode has an empty status.
  request: "^csi-node: (create|store)$"
- why: PersistentVolumes warn of the same removed plugins as pods.
  request: "^host-volume: create .*spec/(flocker|quobyte)="

# Accepted here
- why: A revision's data is compared as JSON, not with its spacing.
  request: "^revision: update$"

# Refused here
- why: A dry run checks the range of a node port, as the real request does.
  request: '^balancer: create spec/ports(/0/nodePort=(-1|2147483647)|=\[\{)'
- why: No connection can be made to a port outside 0 to 65535.
  request: "^slice: create ports/0/port=(-1|2147483647)"
- why: Pod-level resources cannot be resized.
  request: "^(pod-level|resized): resize spec/resources"
- why: A suspended Job's template keeps its name, which nothing reads.
  request: "^suspended-job: update spec/template/metadata/name"

# Refused by both
- why: Upstream answers 500, or its handler panics.
  request: 'create spec/runtimeClassName="(/|")|POST /gated/binding|^indexed-job: create spec/(completions|completionMode)=|^mounted: ephemeralcontainers .*"env'
- why: Upstream names another field, or misspells it.
  request: 'clientConfig/service/name|^suspended-job: update .*/image=|metadata/uid=|^slice: create (addressType="IPv6"$|endpoints/0/addresses=\["2001)'
- why: One of the two gives a further cause that follows from the first.
  request: 'spec/variables|spec/flexVolume=\{\}, |/image=\{\}|"lifecycle":\{\},|^small-pod: create .*config.mirror|^(windows|mirror): (resize|ephemeral)|resize .*/resizePolicy='
- why: The account is looked up in a cache, which does not check its name.
  request: 'spec/serviceAccountName="/'

title: A manifest that used to work
task: |
  The shop is to open again, from a manifest that worked well in 2018. Nobody has
  touched it since, and yet:

      mk8s apply -f from-the-archive/shop.yaml

  Get both of its objects working, with all the settings that its author meant.
hints:
  - |
    The kinds still exist. In which groups and versions does this cluster serve
    them? mk8s api-resources
  - |
    A new version can require more fields, or arrange them differently: mk8s explain
    hpa.spec.metrics.resource.target
  - |
    An apiVersion also appears where one object refers to another.
solution: |
  mk8s apply -f - <<'END'
  apiVersion: apps/v1
  kind: Deployment
  metadata:
    name: shop
  spec:
    replicas: 1
    selector:
      matchLabels: {app: shop}
    template:
      metadata:
        labels: {app: shop}
      spec:
        containers:
          - name: web
            image: localhost/course-web:1
            resources:
              requests: {cpu: 100m}
  ---
  apiVersion: autoscaling/v2
  kind: HorizontalPodAutoscaler
  metadata:
    name: shop
  spec:
    scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: shop}
    maxReplicas: 2
    metrics:
      - type: Resource
        resource:
          name: cpu
          target: {type: Utilization, averageUtilization: 60}
  END
explanation: |
  Both beta versions were deprecated, and later removed. In apps/v1 a Deployment
  must state its selector, and autoscaling/v2 has a new form for targets.

  Objects in a cluster survive such an upgrade, because the API server converts
  between versions. Files do not. While a version is deprecated, each request for
  it gets a warning, and that is the time to change them.
reading:
  - https://kubernetes.io/docs/reference/using-api/deprecation-guide/
  - cli/util/discovery.py
mistakes:
  - run: |
      mk8s apply -f - <<'END'
      apiVersion: apps/v1
      kind: Deployment
      metadata:
        name: shop
      spec:
        replicas: 1
        selector:
          matchLabels: {app: shop}
        template:
          metadata:
            labels: {app: shop}
          spec:
            containers:
              - name: web
                image: localhost/course-web:1
                resources:
                  requests: {cpu: 100m}
      ---
      apiVersion: autoscaling/v2
      kind: HorizontalPodAutoscaler
      metadata:
        name: shop
      spec:
        scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: shop}
        maxReplicas: 2
      END
    seen: 'aims at 80%'
  - run: |
      mk8s apply -f - <<'END'
      apiVersion: apps/v1
      kind: Deployment
      metadata:
        name: shop
      spec:
        replicas: 1
        selector:
          matchLabels: {app: shop}
        template:
          metadata:
            labels: {app: shop}
          spec:
            containers:
              - name: web
                image: localhost/course-web:1
                resources:
                  requests: {cpu: 100m}
      ---
      apiVersion: autoscaling/v2
      kind: HorizontalPodAutoscaler
      metadata:
        name: shop
      spec:
        scaleTargetRef: {apiVersion: extensions/v1beta1, kind: Deployment, name: shop}
        maxReplicas: 2
        metrics:
          - type: Resource
            resource:
              name: cpu
              target: {type: Utilization, averageUtilization: 60}
      END
    seen: 'in extensions/v1beta1'

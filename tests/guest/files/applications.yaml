# Three servers by their Docker Hub names, each behind a Service.
apiVersion: v1
kind: List
items:
  - apiVersion: apps/v1
    kind: Deployment
    metadata: {name: nginx}
    spec:
      selector: {matchLabels: {app: nginx}}
      template:
        metadata: {labels: {app: nginx}}
        spec:
          containers:
            - {name: nginx, image: nginx, readinessProbe: {tcpSocket: {port: 80}, periodSeconds: 1}}
  - apiVersion: apps/v1
    kind: Deployment
    metadata: {name: redis}
    spec:
      selector: {matchLabels: {app: redis}}
      template:
        metadata: {labels: {app: redis}}
        spec:
          containers:
            - {name: redis, image: redis, readinessProbe: {tcpSocket: {port: 6379}, periodSeconds: 1}}
  - apiVersion: apps/v1
    kind: Deployment
    metadata: {name: postgres}
    spec:
      selector: {matchLabels: {app: postgres}}
      template:
        metadata: {labels: {app: postgres}}
        spec:
          containers:
            - name: postgres
              image: postgres
              env: [{name: POSTGRES_PASSWORD, value: secret}]
              readinessProbe: {tcpSocket: {port: 5432}, periodSeconds: 1}
  - apiVersion: v1
    kind: Service
    metadata: {name: nginx}
    spec: {type: NodePort, selector: {app: nginx}, ports: [{port: 80, nodePort: 31001}]}
  - apiVersion: v1
    kind: Service
    metadata: {name: redis}
    spec: {type: NodePort, selector: {app: redis}, ports: [{port: 6379, nodePort: 31002}]}
  - apiVersion: v1
    kind: Service
    metadata: {name: postgres}
    spec: {type: NodePort, selector: {app: postgres}, ports: [{port: 5432, nodePort: 31003}]}

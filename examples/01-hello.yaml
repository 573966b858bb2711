# A page behind a Service.
#
#   ./mk8s up -f examples/01-hello.yaml
#
# docs/design/week.md follows the POST of this Deployment (Monday), its pod (Thursday) and a request to it (Friday).
#
# Images named mk8s.local/... are this machine's own programs, read-only, in a private writable root, so nothing
# is downloaded.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: hello
  labels:
    app: hello
spec:
  replicas: 1
  selector:
    matchLabels:
      app: hello
  template:
    metadata:
      labels:
        app: hello
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: web
          image: mk8s.local/host
          command: ["/bin/sh", "-c"]
          args:
            - |
              cd "${TMPDIR:-/tmp}" && mkdir -p www && cd www || exit
              echo "<h1>Hello from $POD on $NODE</h1>" > index.html
              server="busybox httpd -f -p 8080"
              if command -v python3 > /dev/null; then server="python3 -m http.server 8080"; fi
              # A container's first process gets SIGTERM only if it has a handler.
              trap 'kill $!; exit 0' TERM
              $server &
              wait $!
          env:
            - name: POD
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: NODE
              valueFrom:
                fieldRef:
                  fieldPath: spec.nodeName
          ports:
            - containerPort: 8080
          readinessProbe:
            httpGet:
              path: /
              port: 8080
            periodSeconds: 1
          resources:
            requests:
              cpu: 10m
              memory: 16Mi
---
apiVersion: v1
kind: Service
metadata:
  name: hello
spec:
  type: NodePort
  selector:
    app: hello
  ports:
    - port: 80
      targetPort: 8080
      nodePort: 30080

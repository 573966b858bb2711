# Three pods behind one Service, each with resource limits, settings from a ConfigMap and a password from a Secret.
#
#   ./mk8s up --nodes 2 -f examples/02-spread.yaml
#   ./mk8s get pods -o wide
#   ./mk8s scale deployment/spread --replicas=5
#   ./mk8s set env deployment/spread GREETING=Bonjour && ./mk8s rollout status deployment/spread
#   ./mk8s rollout undo deployment/spread
#   ./mk8s top pods                              # CPU and memory usage
#   ./mk8s autoscale deployment/spread --min=1 --max=5 --cpu=50%    # scale on CPU usage
#   ./mk8s get hpa --watch
#
# Wednesday in docs/design/week.md covers how a rollout moves from one ReplicaSet to the next.
#
# Each pod here needs an address of its own. `up` warns if this machine cannot provide that.
apiVersion: v1
kind: ConfigMap
metadata:
  name: spread
data:
  GREETING: Hello
---
apiVersion: v1
kind: Secret
metadata:
  name: spread
stringData:
  PASSWORD: correct horse battery staple
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: spread
  labels:
    app: spread
spec:
  replicas: 3
  selector:
    matchLabels:
      app: spread
  strategy:
    rollingUpdate:
      maxUnavailable: 0
  template:
    metadata:
      labels:
        app: spread
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: web
          image: mk8s.local/host
          command: ["/bin/sh", "-c"]
          args:
            - |
              cd "${TMPDIR:-/tmp}" && mkdir -p www && cd www || exit
              echo "$GREETING from $(hostname), the secret has ${#PASSWORD} letters" > index.html
              if command -v python3 > /dev/null; then exec python3 -m http.server 8080; fi
              exec busybox httpd -f -p 8080
          envFrom:
            - configMapRef:
                name: spread
            - secretRef:
                name: spread
          ports:
            - name: http
              containerPort: 8080
          readinessProbe:
            httpGet:
              path: /
              port: http
            periodSeconds: 1
          livenessProbe:
            tcpSocket:
              port: http
          resources:
            requests:
              cpu: 10m
              memory: 16Mi
            limits:
              memory: 64Mi
---
apiVersion: v1
kind: Service
metadata:
  name: spread
spec:
  type: NodePort
  selector:
    app: spread
  ports:
    - port: 80
      targetPort: http

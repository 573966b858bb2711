# Six replicas spread 2:1 over two member clusters, with their ConfigMap, Secret and Service. See docs/user/federation.md.
#
#   ./mk8s up && ./mk8s up --name east && ./mk8s up --name west
#   ./mk8s federation join east && ./mk8s federation join west
#   ./mk8s apply -f examples/10-federation.yaml
#   ./mk8s rollout status deployment/web         # the hub shows the sum, and runs no pod
#   ./mk8s get resourcebindings
#   ./mk8s federation get pods
#   ./mk8s down --name east                      # its replicas move to west
#   ./mk8s up --name east                        # and back
#
# It needs three clusters that reach each other, which one Compose stack does not provide.
# Each pod here needs an address of its own. `up` warns if this machine cannot provide that.
apiVersion: federation.minik8s.io/v1alpha1
kind: OverridePolicy
metadata:
  name: web
spec:
  resourceSelectors:
    - {apiVersion: v1, kind: ConfigMap, name: web}
  overrideRules:
    - targetCluster:
        clusterNames: [west]
      overriders:
        plaintext:
          - {path: /data/GREETING, operator: replace, value: Howdy}
---
apiVersion: federation.minik8s.io/v1alpha1
kind: PropagationPolicy
metadata:
  name: web
spec:
  resourceSelectors:
    - {apiVersion: apps/v1, kind: Deployment, name: web}
  propagateDeps: true
  placement:
    replicaScheduling:
      replicaSchedulingType: Divided
      weightPreference:
        staticWeightList:
          - targetCluster: {clusterNames: [east]}
            weight: 2
          - targetCluster: {clusterNames: [west]}
            weight: 1
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: web
data:
  GREETING: Hello
---
apiVersion: v1
kind: Secret
metadata:
  name: web
stringData:
  PASSWORD: correct horse battery staple
---
apiVersion: v1
kind: Service
metadata:
  name: web
spec:
  type: NodePort
  selector:
    app: web
  ports:
    - port: 80
      targetPort: http
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
  labels:
    app: web
spec:
  replicas: 6
  selector:
    matchLabels:
      app: web
  template:
    metadata:
      labels:
        app: web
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
              if command -v busybox > /dev/null; then exec busybox httpd -f -p 8080; fi
              exec python3 -m http.server 8080
          envFrom:
            - configMapRef:
                name: web
            - secretRef:
                name: web
          ports:
            - name: http
              containerPort: 8080
          readinessProbe:
            tcpSocket:
              port: http
            periodSeconds: 1

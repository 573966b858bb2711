# The operator's rights, and two pods that stand in for a database.
apiVersion: v1
kind: Namespace
metadata: {name: shop}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: operator, namespace: shop}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: operator, namespace: shop}
rules:
  - {apiGroups: [""], resources: [pods], verbs: [list, patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: operator, namespace: shop}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: operator}
subjects:
  - {kind: ServiceAccount, name: operator, namespace: shop}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db, namespace: shop}
spec:
  replicas: 2
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: db}
  template:
    metadata:
      labels: {app: db}
    spec:
      terminationGracePeriodSeconds: 0
      containers:
        - name: db
          image: mk8s.local/host
          command:
            - sh
            - -c
            - |
              cd "$(mktemp -d)"
              if [ "$HOSTNAME" = db-0 ]; then echo primary; else echo replica; fi >role
              exec python3 -m http.server 8080
          readinessProbe:
            httpGet: {path: /role, port: 8080}
            periodSeconds: 2
            timeoutSeconds: 30

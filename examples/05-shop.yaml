# A web application with its own host name: an Ingress routes to its two Services.
#
#   ./mk8s up -f examples/05-shop.yaml
#   curl -H 'Host: shop.example' http://10.64.0.10/               # the shop, which takes its prices from /api
#   curl -H 'Host: shop.example' http://10.64.0.10/api/prices     # another Service, behind the same host
#   curl http://10.64.1.1:8080/api/prices                         # the same Service, at its LoadBalancer address
#   ./mk8s scale deployment/shop --replicas=3
#
# `up` prints your addresses; they differ from these without root, or with several clusters.
# Under Compose they are 127.0.0.1:18080 and 127.0.0.1:8080.
# To see it in a browser, add `10.64.0.10 shop.example` to /etc/hosts. For HTTPS, give it a certificate:
#
#   openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 365 -subj /CN=shop.example \
#       -addext subjectAltName=DNS:shop.example -keyout shop.key -out shop.crt
#   ./mk8s create secret tls shop --cert=shop.crt --key=shop.key
#   ./mk8s patch ingress shop -p '{"spec": {"tls": [{"hosts": ["shop.example"], "secretName": "shop"}]}}'
#   curl --cacert shop.crt --resolve shop.example:443:10.64.0.10 https://shop.example/
#
# `./mk8s get ingress,services` shows the addresses. `./mk8s describe ingress shop` reports rules that cannot be served.
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: shop
spec:
  rules:
    - host: shop.example
      http:
        paths:
          - path: /
            pathType: Prefix
            backend:
              service:
                name: shop
                port:
                  name: http
          - path: /api
            pathType: Prefix
            backend:
              service:
                name: prices
                port:
                  number: 8080
---
apiVersion: v1
kind: Service
metadata:
  name: shop
spec:
  selector:
    app: shop
  ports:
    - name: http
      port: 80
      targetPort: http
---
apiVersion: v1
kind: Service
metadata:
  name: prices
spec:
  type: LoadBalancer
  selector:
    app: prices
  ports:
    - port: 8080
      targetPort: http
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: shop
spec:
  replicas: 1
  selector:
    matchLabels:
      app: shop
  template:
    metadata:
      labels:
        app: shop
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: web
          image: mk8s.local/host
          command: ["/bin/sh", "-c"]
          args:
            - |
              cd "${TMPDIR:-/tmp}" && mkdir -p www && cd www || exit
              cat > index.html <<PAGE
              <h1>The shop, served by $(hostname)</h1>
              <pre id="prices"></pre>
              <script>
                fetch("/api/prices").then(r => r.text()).then(text => document.getElementById("prices").textContent = text)
              </script>
              PAGE
              exec python3 -m http.server 8085
          ports:
            - name: http
              containerPort: 8085
          readinessProbe:
            httpGet:
              path: /
              port: http
            periodSeconds: 1
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: prices
spec:
  replicas: 1
  selector:
    matchLabels:
      app: prices
  template:
    metadata:
      labels:
        app: prices
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: api
          image: mk8s.local/host
          command: ["/bin/sh", "-c"]
          args:
            - |
              cd "${TMPDIR:-/tmp}" && mkdir -p www/api && cd www || exit
              echo '{"apples": 3, "pears": 4}' > api/prices
              exec python3 -m http.server 8086
          ports:
            - name: http
              containerPort: 8086
          readinessProbe:
            httpGet:
              path: /api/prices
              port: http
            periodSeconds: 1

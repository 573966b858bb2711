# A guestbook: stateless web pods, and Redis with one leader and its replicas.
#
#   apt install redis-server                             # or put `redis:7` and `python:3` in place of the images
#   ./mk8s up --nodes 2 -f examples/07-guestbook.yaml
#   curl -d 'I was here' http://10.64.0.11:30087/        # write a line
#   curl http://10.64.0.11:30087/                        # read them all
#   ./mk8s scale deployment/guestbook deployment/redis-follower --replicas=3
#   ./mk8s delete pod redis-leader-0                     # the data survives, and the replicas reconnect
#
# Under Compose, the nodes have Redis already, and the address is 127.0.0.1.
# Each pod here needs an address of its own. `up` warns if this machine cannot provide that.
apiVersion: v1
kind: Service
metadata: {name: redis-leader}
spec:
  selector: {app: redis, role: leader}
  ports: [{port: 6379}]
---
# A StatefulSet's pods get their names from a headless Service.
apiVersion: v1
kind: Service
metadata: {name: redis-leader-pods}
spec:
  clusterIP: None
  selector: {app: redis, role: leader}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: redis-leader}
spec:
  serviceName: redis-leader-pods
  selector:
    matchLabels: {app: redis, role: leader}
  template:
    metadata:
      labels: {app: redis, role: leader}
    spec:
      terminationGracePeriodSeconds: 5
      containers:
        - name: redis
          image: mk8s.local/host
          command: [redis-server, --protected-mode, "no", --dir, /data, --appendonly, "yes"]
          readinessProbe:
            exec: {command: [redis-cli, ping]}
            periodSeconds: 3
          volumeMounts: [{name: data, mountPath: /data}]
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 100Mi}}
---
apiVersion: v1
kind: Service
metadata: {name: redis-follower}
spec:
  selector: {app: redis, role: follower}
  ports: [{port: 6379}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: redis-follower}
spec:
  replicas: 2
  selector:
    matchLabels: {app: redis, role: follower}
  template:
    metadata:
      labels: {app: redis, role: follower}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: redis
          image: mk8s.local/host
          command: [redis-server, --protected-mode, "no", --dir, /tmp, --replicaof, redis-leader, "6379"]
          readinessProbe: # ready once it has synced with the leader
            exec: {command: [sh, -c, "redis-cli info replication | grep -q master_link_status:up"]}
            periodSeconds: 3
---
apiVersion: v1
kind: Service
metadata: {name: guestbook}
spec:
  type: NodePort
  selector: {app: guestbook}
  ports: [{port: 80, targetPort: 8087, nodePort: 30087}]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: guestbook}
data:
  page.py: |
    import http.server, socket

    def redis(host, *words):
        """The answer to a command: bytes, or a list of them."""
        with socket.create_connection((host, 6379), 3) as connection, connection.makefile("rb") as answer:
            connection.sendall(b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(w), w) for w in words))
            kind, rest = answer.read(1), answer.readline().strip()
            if kind == b"-":
                raise OSError(rest.decode())
            if kind != b"*":
                return rest
            return [answer.read(int(answer.readline()[1:]) + 2)[:-2] for _ in range(int(rest))]

    class Page(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            said = self.rfile.read(min(int(self.headers["Content-Length"]), 1000))
            self.answer(lambda: b"thank you, guest %s\n" % redis("redis-leader", b"RPUSH", b"guests", said))

        def do_GET(self):
            self.answer(lambda: b"".join(b"%s\n" % line for line in redis("redis-follower", b"LRANGE", b"guests", b"0", b"-1")))

        def answer(self, ask):
            try:
                code, text = 200, ask()
            except OSError as error:
                code, text = 503, f"{error}\n".encode()
            self.send_response(code)
            self.end_headers()
            self.wfile.write(text)

    http.server.ThreadingHTTPServer(("", 8087), Page).serve_forever()
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: guestbook}
spec:
  replicas: 2
  selector:
    matchLabels: {app: guestbook}
  template:
    metadata:
      labels: {app: guestbook}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: web
          image: mk8s.local/host
          command: [python3, -u, /app/page.py]
          readinessProbe:
            httpGet: {path: /, port: 8087}
            periodSeconds: 1
          volumeMounts: [{name: app, mountPath: /app}]
      volumes:
        - name: app
          configMap: {name: guestbook}

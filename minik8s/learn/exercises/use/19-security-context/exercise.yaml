title: Take away what a server does not need
task: |
  The server in security-context/counter.yaml would run as root, and could rewrite
  its own program. So could anybody who breaks into it. Change the file, and apply
  it, so that the server

    - runs as the user 1000,
    - has no Linux capabilities at all, and cannot gain privileges, and
    - cannot change the files of its image.

  It must still count its visits in /data. The count may be lost with the pod.

      mk8s exec deployment/counter -- id
      mk8s exec deployment/counter -- visit localhost:8080
hints:
  - |
    You need four fields of mk8s explain pod.spec.containers.securityContext.
  - |
    You need not list the capabilities one by one. Drop the one named ALL.
  - |
    Does the page fail now? Read the log. A volume, such as an emptyDir, stays
    writable when the root file system is not.
solution: |
  mk8s apply -f - <<'END'
  apiVersion: apps/v1
  kind: Deployment
  metadata:
    name: counter
  spec:
    replicas: 1
    selector:
      matchLabels: {app: counter}
    template:
      metadata:
        labels: {app: counter}
      spec:
        containers:
          - name: web
            image: localhost/course-web:1
            env:
              - {name: DATA, value: /data}
            securityContext:
              runAsUser: 1000
              allowPrivilegeEscalation: false
              capabilities: {drop: [ALL]}
              readOnlyRootFilesystem: true
            volumeMounts:
              - {name: data, mountPath: /data}
        volumes:
          - {name: data, emptyDir: {}}
  END
explanation: |
  A container is an ordinary process. The kubelet passed your settings to the
  runtime, and the kernel enforces them. The check asked the kernel, and you can
  too: read Uid, CapBnd and NoNewPrivs in the container's /proc/self/status.

  An administrator can demand such settings of a whole namespace, with the label
  pod-security.kubernetes.io/enforce=restricted.
reading:
  - https://kubernetes.io/docs/tasks/configure-pod-container/security-context/
  - kubelet/kuberuntime/containerconfig.py
mistakes:
  - run: |
      mk8s apply -f - <<'END'
      apiVersion: apps/v1
      kind: Deployment
      metadata:
        name: counter
      spec:
        replicas: 1
        selector:
          matchLabels: {app: counter}
        template:
          metadata:
            labels: {app: counter}
          spec:
            containers:
              - name: web
                image: localhost/course-web:1
                env:
                  - {name: DATA, value: /data}
                securityContext:
                  runAsUser: 1000
                  allowPrivilegeEscalation: false
                  readOnlyRootFilesystem: true
                volumeMounts:
                  - {name: data, mountPath: /data}
            volumes:
              - {name: data, emptyDir: {}}
      END
    seen: 'could still be given capabilities'
  - run: |
      mk8s apply -f - <<'END'
      apiVersion: apps/v1
      kind: Deployment
      metadata:
        name: counter
      spec:
        replicas: 1
        selector:
          matchLabels: {app: counter}
        template:
          metadata:
            labels: {app: counter}
          spec:
            containers:
              - name: web
                image: localhost/course-web:1
                env:
                  - {name: DATA, value: /data}
                securityContext:
                  runAsUser: 1000
                  allowPrivilegeEscalation: false
                  capabilities: {drop: [ALL]}
                  readOnlyRootFilesystem: true
      END
    seen: 'status 500'

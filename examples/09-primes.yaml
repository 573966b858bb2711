# An Indexed Job whose pods each compute one part, and a nightly CronJob that reports on their results.
#
#   ./mk8s up -f examples/09-primes.yaml
#   ./mk8s get job primes --watch                        # 4 parts, two at a time
#   ./mk8s create job report-now --from=cronjob/report
#   ./mk8s logs --follow job/report-now                  # 9592 primes below 100000
#
# Only a failed part is retried: kill a pod to see it.
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: results}
spec:
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 10Mi}}
---
apiVersion: batch/v1
kind: Job
metadata: {name: primes}
spec:
  completionMode: Indexed
  completions: 4
  parallelism: 2
  backoffLimitPerIndex: 3
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: part
          image: mk8s.local/host
          command: [python3, -c]
          args:
            - |
              import os, pathlib

              part, size = int(os.environ["JOB_COMPLETION_INDEX"]), 25_000
              numbers = range(max(2, part * size), (part + 1) * size)
              found = sum(all(n % d for d in range(2, int(n**0.5) + 1)) for n in numbers)
              pathlib.Path(f"/results/{part}").write_text(f"{found}\n")
          volumeMounts: [{name: results, mountPath: /results}]
      volumes:
        - name: results
          persistentVolumeClaim: {claimName: results}
---
apiVersion: batch/v1
kind: CronJob
metadata: {name: report}
spec:
  schedule: "0 3 * * *"
  timeZone: Etc/UTC
  jobTemplate:
    spec:
      template:
        spec:
          restartPolicy: OnFailure
          containers:
            - name: report
              image: mk8s.local/host
              command: [sh, -ec, 'cat /results/[0-3] | awk "{ sum += \$1 } END { print sum, \"primes below 100000\" }"']
              volumeMounts: [{name: results, mountPath: /results, readOnly: true}]
          volumes:
            - name: results
              persistentVolumeClaim: {claimName: results}

title: Decide what the kubelet starts and kills
build:
  file: kubelet/kuberuntime/actions.py
  functions: [should_restart, _compute_container_actions]
task: |
  The kubelet keeps a pod's containers alive, yet it remembers nothing about
  them. Again and again it asks the container runtime what is there, compares
  that with the pod's spec, and lists what to kill and what to start. Other code
  carries out the list, kills first. You write the decision for one container.

  pod and container are dicts, as in a manifest. What the runtime knows of the
  container's latest run is observed.container(container["name"]). That is None
  if it has never run, and otherwise a status with an id, an exit_code and a
  state:

      ContainerState.RUNNING
      ContainerState.EXITED
      ContainerState.CREATED    the kubelet crashed between creating and starting
      ContainerState.UNKNOWN    the runtime lost track; it may still be running

  should_restart(container, pod, observed)

  Return whether the container needs starting. One that runs does not, and
  nothing does if spec.is_deleting(pod). For one that has exited, the restart
  policy decides: ask spec.restarts(pod, container, exit_code). In all other
  cases it has not had its run, and gets one whatever the policy.

  _compute_container_actions(pod, container, observed, probes, actions)

  To start the container, and to kill its latest run:

      actions.containers.append(container)
      actions.kill.append(ContainerToKill(status, name, message, probe))

  The message tells the user why. probe is the ProbeType that failed, or None.

  If the container is not running, start it if it should be, but never risk two
  copies of it. If it is running, there are two reasons to kill it:

    - Its image has changed. You see that when status.annotations[HASH] differs
      from container_hash(container). It is always started again. A container
      without that annotation counts as unchanged.
    - Its ProbeType.LIVENESS or ProbeType.STARTUP probe has failed. It is started
      again in the same list, unless its restart policy is Never. That is its own
      restartPolicy, or else spec.restart_policy(pod).

  probes.get(probe_type, status.id) is True, False, or None before the first
  result. A failed READINESS probe only keeps requests away from the pod.

  Return True if the container is running and you leave it alone. When that is
  true of none, and none is to start, the kubelet ends the pod.

  The same file decides about sidecars in a similar way. Try it on your own
  first, and then compare yours with _compute_sidecar_actions.
hints:
  - |
    Can you draw it as a table, with a row for each state and one for "no status"?
    Only the row RUNNING needs the hash and the probes.
  - |
    Is a new container killed at once? What does probes.get return before the
    first probe has run, and what does "not" make of that?
  - |
    In which state might the old process be alive, although you are about to start
    a new one? A container can be in both lists.
explanation: |
  The decision is a pure function of the spec and of what the runtime reports.
  A kubelet that has just restarted therefore does exactly what the old one
  would have done, and your containers never notice.

  A probe has three results, and "not yet" is not "failed". A restart after a
  failed probe is decided together with the kill, because the program may well
  exit with 0 when it is asked to stop, and would then look finished.

  Both nodes of the course's cluster now run on your decisions. Make the pod
  patient hang again, and watch its RESTARTS go up:

      mk8s exec patient -- visit localhost:8080/hang
      mk8s get pod patient --watch
reading:
  - https://kubernetes.io/docs/concepts/workloads/pods/pod-lifecycle/
  - kubelet/kuberuntime/manager.py

title: Write the ReplicaSet controller
build:
  file: controllers/replicaset.py
  functions: [ReplicaSetController._sync]
task: |
  Delete a pod of a Deployment, and another appears. You write the code that
  makes it appear.

  A controller is never told what has happened. It is only told "look at this
  ReplicaSet", whenever the set or one of its pods has changed. It compares what
  is with what should be, and closes the gap. So it does not matter if events
  are missed, or if the controller crashes halfway: the next look puts it right.

  _sync(key, owner) is one such look. owner is the ReplicaSet, as a dict, and
  key is its namespace and name. Your tools:

      wanted_replicas(owner)
          how many pods the set should have
      meta.is_deleting(owner)
          whether it is on its way out; if so, create and delete nothing
      active = await self._claim(owner)
          a list of its live pods, after adopting strays that match its selector
      error = await self._create(key, owner, count)
      error = await self._delete(key, owner, active, count)
          these return None, or else the exception of a call that failed
      await self._update_status(key, owner, active, failure)
          reports what you saw; failure is None, ("FailedCreate", str(error))
          or ("FailedDelete", str(error))

  Report the status in every sync. After a failure, also raise the error: that
  is what gets you called again, after a pause.

  There is one catch. _claim does not list the pods at the API server. It reads
  a cache, which a watch keeps up to date a moment later. Create three pods,
  look again at once, and the cache may still show none. _create and _delete
  therefore note which changes they expect to see, and

      self.expectations.satisfied(key)

  says whether the cache has shown them all by now. When it catches up, you are
  called again. Remember that the cache can move on during any await.
hints:
  - |
    What is the difference between the pods that you have and the pods that you
    want? What do you do if it is negative, positive or zero?
  - |
    When can you trust len(active)? When you cannot, the best thing to do about
    the pods is nothing.
  - |
    _claim reads the cache first, and may then await an adoption. If the missing
    pods arrive meanwhile, the expectations are satisfied, but your list is from
    before. In which order must you ask the two questions?
explanation: |
  This is the pattern of every controller: observe, compare, act, report. It
  depends on the state and not on events, so a crash needs no recovery code.

  Reading from a cache is what lets one API server feed hundreds of controllers.
  The price is that a controller does not see its own writes at once. It must
  not act again until it has, and it must ask that before it reads the cache.

  The course's cluster now runs your controller, under every Deployment:

      mk8s scale deployment web --replicas=5
      mk8s delete pods -l app=web --wait=false
      mk8s get pods --watch
reading:
  - https://kubernetes.io/docs/concepts/architecture/controller/
  - controllers/util/expectations.py

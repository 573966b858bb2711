title: Filter and score nodes
build:
  file: scheduler/plugins/resources_fit.py
  functions: [insufficient_resources, NodeResourcesFit.score]
task: |
  The scheduler picks a pod's node in two steps. Filters strike out the nodes on
  which the pod cannot run. Scores rank the rest, and the highest total wins.
  Both come from plugins, and you write the one that everything else builds on.

  It never measures anything. A pod requests resources, a node offers them, and
  the scheduler keeps the books. All amounts are whole numbers:

      the pod requests      the node offers             its pods have requested
      requests.cpu          node.allocatable.cpu        node.cpu
      requests.memory       node.allocatable.memory     node.memory
      requests.ephemeral    node.allocatable.ephemeral  node.ephemeral
      requests.extended     node.allocatable.extended   node.extended
      one slot              node.allocatable.pods       len(node.pods)

  The three called extended are dicts such as {"example.com/gpu": 2}, which
  leave out what there is none of.

  THE FILTER: insufficient_resources(requests, node)

  Return a pair (reason, resolvable) for each resource of which too little is
  left, and so an empty list if the pod fits. Users read the reasons in the
  pod's events: "Too many pods", "Insufficient cpu", "Insufficient memory",
  "Insufficient ephemeral-storage", "Insufficient example.com/gpu". resolvable
  says whether evicting the node's other pods could make enough room.

  A node can be overbooked, for example after it has shrunk. That does not
  concern a pod that requests none of that resource.

  THE SCORE: NodeResourcesFit.score(pod, cluster, feasible)

  Return a function that takes a node, and returns a number from 0 to 100. It is
  the percentage of the node that would be free with this pod on it: the mean of
  that for CPU and that for memory. Leave out a resource that the node does not
  offer at all, and give 0 if it offers neither. You may round as you like.

  Many pods request nothing, and they should not all pile up on one node. For
  scores only, each counts as a small pod. So use pod.requests.nonzero_cpu and
  nonzero_memory here, and node.nonzero_cpu and nonzero_memory. These can add up
  to more than the node offers, in which case 0% of that resource is free.
hints:
  - |
    A node offers 10 CPUs, and its pods have requested 6. Does a pod that requests
    4 fit? For 5, and for 11, would it help to evict the others?
  - |
    score is called once for a pod, and the function that it returns once for each
    node. Define that function inside score, where it can see the pod.
  - |
    Two nodes are empty, a small one and a large one. Both are 100% free now, so
    what tells them apart? Subtract the pod's own requests too.
explanation: |
  A filter is a hard rule, and a score is a preference. Keeping them apart lets
  a dozen plugins combine: one no is enough, and the scores are added up.

  Since only requests count, a node can be full while it idles, or melt while
  the scheduler thinks it empty. Preferring the emptiest node leaves pods room
  to grow. A cluster that pays by the node does the opposite, to free some up.

  The course's cluster now schedules with your plugin. Read your reason for
  refusing a pod, and trace another. The trace shows each node's total score:

      mk8s describe pod giant
      mk8s trace -f scheduler/pod.yaml

  Your part of it is called NodeResourcesFit. To see it, use that trace's ID:

      mk8s trace show ID --all
reading:
  - https://kubernetes.io/docs/concepts/scheduling-eviction/scheduling-framework/
  - scheduler/algorithm.py

title: Some visitors find the shop closed
task: |
  Customers write that the shop is "closed for maintenance". When they reload the
  page, it is often open again. Try it several times:

      mk8s exec client -- visit shop

  Make sure that every visitor finds the shop open, today and tomorrow.
hints:
  - |
    The same request gets different answers, so different pods must be answering.
    Which are they? The page tells you, and so does mk8s describe service shop.
  - |
    Did you delete a pod, and it came back? Then something owns it. Look for
    "Controlled By" in mk8s describe pod NAME, and follow the chain upwards.
  - |
    Either remove what makes that pod, or make the Service's selector narrow enough
    to leave it out.
solution: |
  mk8s delete deployment notice
explanation: |
  A Deployment from the last maintenance was still there, and its pod had the
  label app=shop too. A Service takes every ready pod that matches its selector,
  whoever made it, so about a third of the requests went there.

  Deleting the pod cures nothing, because its ReplicaSet makes another. Always
  mend the owner. The same trick is useful when you mean it: a second Deployment
  behind one Service is the simplest way to try a release on a few visitors.
reading:
  - https://kubernetes.io/docs/concepts/overview/working-with-objects/labels/
  - controllers/util/servicepods.py
mistakes:
  - run: |
      mk8s delete pod -l page=notice
    seen: 'closed for maintenance'
  - run: |
      hash=$(mk8s get pods -l page=store -o jsonpath='{.items[0].metadata.labels.pod-template-hash}')
      mk8s set selector service shop "pod-template-hash=$hash"
    seen: 'It selects pod-template-hash='

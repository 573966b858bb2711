"""The Deployment controller: a ReplicaSet per template revision, and rollouts between them. Upstream:
``pkg/controller/deployment``.

:mod:`~controllers.deployment.plan` decides everything as a function of the Deployment, its ReplicaSets and the time;
:mod:`~controllers.deployment.controller` watches and writes. The plan uses ``template`` (hashes and names),
``revision`` (the annotations behind ``kubectl rollout history``), ``strategy`` (surge, unavailability, proportions)
and ``status`` (what ``kubectl rollout status`` reads).
"""

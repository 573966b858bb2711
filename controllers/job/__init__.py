"""Jobs: pods that run to completion and are counted exactly once (upstream: pkg/controller/job).

Each pod carries a finalizer until it has been counted, so none can vanish uncounted; the status lists the uids that are
being counted, so none is counted twice. :mod:`~controllers.job.plan` decides, :mod:`~controllers.job.counting` counts,
:mod:`~controllers.job.failure` and :mod:`~controllers.job.success` apply the two policies,
:mod:`~controllers.job.backoff` delays and limits retries, :mod:`~controllers.job.controller` watches and writes.
"""

"""The CronJob controller: creates Jobs on a schedule. Upstream: ``pkg/controller/cronjob``.

:mod:`apimachinery.cron` parses the schedule, :mod:`~controllers.cronjob.plan` decides what is due,
:mod:`~controllers.cronjob.controller` watches and writes.
"""

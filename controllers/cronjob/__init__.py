"""CronJobs: a Job at the times of a schedule (upstream: pkg/controller/cronjob).

:mod:`apimachinery.cron` parses the schedule, :mod:`~controllers.cronjob.plan` decides what is due,
:mod:`~controllers.cronjob.loop` watches and writes.
"""

"""Support for a KubeSchedulerConfiguration in ``--config``: profiles, plugin arguments, extenders.

:mod:`~scheduler.configuration.schema` models the file and rejects unsupported settings;
:mod:`~scheduler.configuration.profiles` builds each profile's plugins, :mod:`~scheduler.configuration.extenders`
calls HTTP extenders, and :mod:`~scheduler.configuration.configured` combines them. None of it is imported without
such a file.
"""

"""The user's own registry logins, with which the native and the Docker runtime pull if a pod brings none.

:mod:`.attempts` tries those that :mod:`.sources` finds.
"""

"""The parts of the supervisor (:mod:`cluster.supervisor`), and the commands' way to it.

- :mod:`.runner`, :mod:`.managed`, :mod:`.zygote`, :mod:`.guard`: forking, watching and restarting processes
- :mod:`.handover`, :mod:`.listeners`: replacing one while it serves
- :mod:`.releases`, :mod:`.loadedcode`: which code the running processes have
- :mod:`.control`, :mod:`.controlserver`: the two ends of the control socket
- :mod:`.ondemand`, :mod:`.snapshotschedule`, :mod:`.logrotate`: the supervisor's periodic tasks
- :mod:`.boot`: the systemd unit
"""

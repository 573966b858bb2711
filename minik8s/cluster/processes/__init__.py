"""The supervisor's parts: forking, pid files, health checks, log rotation and the control socket."""

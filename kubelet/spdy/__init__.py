"""SPDY/3.1, the transport of exec, attach and port-forward.

:mod:`.frames` is the codec, and :mod:`.connection` multiplexes streams.
"""

"""The program that loads, builds, lists and removes a runtime's images.

:mod:`.operations` takes a request, and hands most to :mod:`.loading` or :mod:`.building`. They work on a
:mod:`.backend`: :mod:`.native`, :mod:`.docker` or :mod:`.remote`.
"""

"""The program that loads, builds, lists and removes a runtime's images: see :mod:`.operations`."""

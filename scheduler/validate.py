"""Exits with an error if the scheduler could not read these flags and their files. It starts nothing."""

from minik8s.scheduler import options

if __name__ == "__main__":
    options.read()

"""Exits with an error if the proxy could not start with these flags and their files. It starts nothing."""

from minik8s.proxy import options

if __name__ == "__main__":
    options.read()

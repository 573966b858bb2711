"""Exits with an error if the controller manager could not start with these flags. It starts nothing."""

import sys

from minik8s.controllers import options, registry

if __name__ == "__main__":
    try:
        registry.selected(options.read().controllers.split(","))
    except registry.UnknownController as error:
        sys.exit(str(error))

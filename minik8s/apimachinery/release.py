"""The Kubernetes version whose API is served. ``apiserver.openapi.renew`` updates it."""

VERSION = "v1.37.0"
MINOR = int(VERSION.split(".")[1])
#: The version that our servers and nodes report.
BUILD = f"{VERSION}+minik8s"

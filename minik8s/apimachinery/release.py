"""The version of Kubernetes whose API this is. ``apiserver.openapi.renew`` writes it."""

VERSION = "v1.37.0"
MINOR = int(VERSION.split(".")[1])
#: What our servers and nodes say of themselves.
BUILD = f"{VERSION}+minik8s"

"""Our own tests of what Kubernetes' newer conformance specs require. docs/reference/conformance.md lists them."""

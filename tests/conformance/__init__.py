"""Our own tests of what Kubernetes' newer conformance specs require."""

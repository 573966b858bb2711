"""How a process proves who it is and whom it trusts: kubeconfigs, TLS files and token keys."""

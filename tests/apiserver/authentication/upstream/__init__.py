"""Tokens, anonymous requests and configuration files, with the answers that kube-apiserver gave to them."""

"""What upstream ships apart from the cluster: each a client of the API like any other program, imported by no component."""

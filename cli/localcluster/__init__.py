"""What any command may ask about a cluster of this machine: which it is, and its components' states and logs."""

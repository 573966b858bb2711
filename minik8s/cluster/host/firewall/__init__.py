"""A cluster's rules in the host's packet filter, and their return after a reload of its firewall."""

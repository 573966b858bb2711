"""Linux's interfaces for namespaces, cgroups, links, routes and packet filters, called without outside programs."""

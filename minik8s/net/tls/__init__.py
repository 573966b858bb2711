"""TLS contexts, their files and the trusted authorities. :mod:`net.x509` judges the certificates."""

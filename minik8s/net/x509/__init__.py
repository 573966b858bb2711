"""Judges certificates as Go's ``crypto/x509`` does, because everything around Kubernetes makes them with Go.

A certificate is accepted only if a library's verifier has validated a path for it: OpenSSL's or cryptography's
(``paths``). Both accept some paths that Go refuses, so ``verify`` then applies Go's further rules to that path.

``certificate`` holds the fields for those rules. cryptography parses them, and is imported on first use. ``names``,
``policies`` and ``signature`` hold the rules on names, certificate policies and algorithms. ``tls.servercerts`` and
``tls.clientcerts`` apply all this to TLS connections. ``loading`` is for code that only reads a certificate.
"""

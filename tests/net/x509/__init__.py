"""Compares our verdicts on generated certificate chains with a real kube-apiserver's.

``traits`` lists what may be unusual about a certificate, ``chains`` combines the traits, and ``issuing`` signs the
result. ``uses`` offers each chain to an API server in every role. ``verdicts.txt`` holds the real server's verdicts.

    python -m tests.net.x509.record PATH/kube-apiserver      records verdicts.txt again; needs etcd
    python -m tests.net.x509.record                          shows where ours differs, in every use
"""

"""``mk8s kind``: kind's command line, translated to our operations. Upstream: kind's ``pkg/cmd/kind``.

- :mod:`.main`: the commands' flags, streams and exit codes
- :mod:`.commands`: what each does
- :mod:`.contexts`: the entries ``kind-NAME`` in the user's kubeconfig
- :mod:`.action`: the script of the GitHub action
"""

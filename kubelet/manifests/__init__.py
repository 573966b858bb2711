"""Static pods: what a node runs by itself, as files beside it or a web server say.

:mod:`.sources` fetches the texts, :mod:`.manifest` makes pods of them, :mod:`.staticpods` shows those to the workers, and :mod:`.mirrors`
shows them to the API server, which has no say in them.
"""

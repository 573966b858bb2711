"""``mk8s image``: loads, builds, lists and removes a cluster's images."""

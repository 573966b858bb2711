"""Requests files from the site that has upstream's releases. A start from the cache does not need these imports."""

import os
import re
from collections.abc import Iterator
from contextlib import contextmanager

import httpx

from minik8s.cluster import ClusterError
from minik8s.net import egress

_SITE = "https://dl.k8s.io/release"
_TIMEOUT = 60.0


@contextmanager
def get(version: str, path: str, mirror_variable: str) -> Iterator[httpx.Response]:
    """Stream a file of a release, from the site in that environment variable if it is set. Raises ClusterError."""
    url = f"{(os.environ.get(mirror_variable) or _SITE).rstrip('/')}/{path}"
    without_login = re.sub(r"//[^/]*@", "//", url)
    failure = f"cannot get Kubernetes {version}: {without_login}"
    try:
        with egress.client(follow_redirects=True, timeout=_TIMEOUT) as client, client.stream("GET", url) as response:
            if not response.is_success:
                raise ClusterError(f"{failure} answers {response.status_code}; check that the site has this release")
            yield response
    except (httpx.HTTPError, httpx.InvalidURL) as error:
        raise ClusterError(f"{failure}: {egress.describe(error)}; {mirror_variable} selects another site") from None

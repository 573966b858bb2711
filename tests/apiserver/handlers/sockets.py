"""Opens raw connections to the API server."""

import websocket

from tests.apiserver.harness import TOKEN, ApiServer


def connect(server: ApiServer, target: str, *protocols: str) -> websocket.WebSocket:
    """Open a blocking WebSocket to the server."""
    return websocket.create_connection(
        server.url.replace("https", "wss") + target,
        header=[f"Authorization: Bearer {TOKEN}"],
        subprotocols=list(protocols) or None,
        sslopt={"ca_certs": str(server.pki.ca)},
        timeout=90,
        http_no_proxy=["*"],
    )

"""HTTP and WebSocket on plain connections, outgoing proxies, and the addresses that components treat specially."""

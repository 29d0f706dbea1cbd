"""WebSocket connections: where their frames end, and the exchange that relays them."""

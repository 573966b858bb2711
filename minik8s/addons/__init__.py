"""Add-ons that upstream ships separately. Each is an ordinary API client, and no component imports them."""

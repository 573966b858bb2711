"""Tasks that create and maintain default objects once the server has started (upstream's post-start hooks)."""

"""The userspace mode, which relays connections where the kernel's packet filter cannot be used."""

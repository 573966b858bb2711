"""The machine's processes, files and disks, on both Linux and macOS."""

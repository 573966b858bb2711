"""Reads, examines and mends a cluster's store, be it running, stopped or damaged."""

"""Cypher on a graph that is being written to. `make bench NAME=live-graph` runs this package."""

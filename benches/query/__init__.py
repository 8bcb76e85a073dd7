"""Cypher's answers and speed. `make bench-query` and `make test-query` run this package."""

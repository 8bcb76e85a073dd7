"""Reads from outside suites, beside three peers."""

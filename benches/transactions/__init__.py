"""Transactions on three nodes, through Neo4j's driver."""

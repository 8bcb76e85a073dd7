"""A store for LangGraph's long-term memory. Needs `engram-graph[langgraph]`."""

from engram_graph.langgraph.store import EngramStore

__all__ = ["EngramStore"]

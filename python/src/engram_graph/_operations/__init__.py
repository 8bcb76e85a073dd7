"""The operations of a space, one group in each module.

To add one, write it as a coroutine here, and name it in `engram_graph.sync.Space`.
"""

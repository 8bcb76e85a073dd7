//! The Model Context Protocol server of Engram.

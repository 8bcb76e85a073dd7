//! Text to vector: the built-in model, OpenAI-compatible providers, and chunking.

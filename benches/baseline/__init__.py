"""Recall, search, spreads and replicated writes beside another binary."""

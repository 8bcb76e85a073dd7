"""What a following backup costs writers, and what a greedy tenant costs another."""

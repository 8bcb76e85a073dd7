"""One graph on clusters of several sizes. `make bench NAME=live-graph ARGS=scale` runs this."""

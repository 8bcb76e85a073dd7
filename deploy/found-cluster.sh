#!/usr/bin/env bash
# Founds a cluster in the first data directory, unless one of the directories already belongs to a node.
# All nodes can then run with --join, so a node that loses its data rejoins and never founds a second cluster.
#
#   found-cluster.sh FIRST_DATA_DIR [OTHER_DATA_DIR...]
set -euo pipefail

first="${1:?usage: found-cluster.sh FIRST_DATA_DIR [OTHER_DATA_DIR...]}"
for directory in "$@"; do
  if [[ -e "$directory/store" ]]; then
    echo "found-cluster: $directory already belongs to a node"
    exit 0
  fi
done

# The node runs in a subdirectory, so that an interrupted attempt is not taken for a founded cluster.
work="$first/founding"
rm -rf "$work"
engram start --data-dir "$work" --listen 127.0.0.1:0 --peer-listen 127.0.0.1:0 --http-listen 127.0.0.1:0 &
node=$!
trap 'kill "$node" 2>/dev/null || true' EXIT
until [[ -e "$work/addresses.json" ]]; do
  kill -0 "$node" 2>/dev/null || { echo "found-cluster: the node did not start" >&2; exit 1; }
  sleep 0.1
done
kill "$node"
wait "$node"
trap - EXIT

rm "$work/addresses.json"
chown -R --reference="$first" "$work"
find "$work" -mindepth 1 -maxdepth 1 ! -name store -exec cp -a -t "$first" {} +
sync -f "$first"
mv "$work/store" "$first/"
rm -rf "$work"
sync -f "$first"
echo "found-cluster: founded a cluster in $first"

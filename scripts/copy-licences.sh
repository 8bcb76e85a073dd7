#!/usr/bin/env bash
# Usage: copy-licences.sh DIRECTORY
# Copies the licence and the notices that every copy of the binary must come with.
set -euo pipefail

root="$(cd "$(dirname "$0")/.." && pwd)"
install -d -m 0755 "$1"
# Links to Engram's licence, and to those of what is compiled in: the demo's sample data, the
# console's libraries, and the fonts and character maps of the PDF reader.
install -m 0644 "$root"/python/server/LICENSE* "$1/"

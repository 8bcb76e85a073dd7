#!/bin/sh
# The compiler and archiver of check-targets.sh. It only creates the library that a build script expects, empty.
for argument in "$@"; do
  case "$argument" in *.a | *.lib) echo '!<arch>' >"${argument#-out:}" ;; esac
done

#!/bin/sh
# Copy the keys of an authority out of their Secret: copy-keys.sh once|always FROM TO
# The group can read a mounted Secret, but the authority refuses keys that others can read. With
# `always`, the script also copies later changes, so that keys are rotated without a restart.
set -eu
umask 077

copy() {
  for file in "$1"/*; do
    key=$(cat "$file")
    target=$2/${file##*/}
    if [ ! -f "$target" ] || [ "$key" != "$(cat "$target")" ]; then
      printf '%s\n' "$key" > "$2/.new"
      mv "$2/.new" "$target"
    fi
  done
  # A kubelet that restarts gives the group access to the files of a volume again.
  chmod 600 "$2"/*
}

trap 'exit 0' TERM
copy "$2" "$3"
while [ "$1" = always ]; do
  sleep 1
  copy "$2" "$3"
done

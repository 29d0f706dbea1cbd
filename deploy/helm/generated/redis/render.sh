#!/bin/sh
# Fill in users.acl: render.sh DOMAIN READER_PASSWORD_FILE WRITER_PASSWORD_FILE < users.acl > rendered
# The result contains only digests of the passwords. Use long random passwords, so that nobody can guess
# them from the digests: head -c 32 /dev/urandom | base64
set -eu

case "$1" in
  "" | *[!a-z0-9._-]*) echo "render.sh: not a domain: $1" >&2; exit 1 ;;
esac

export LC_ALL=C
if command -v sha256sum > /dev/null; then sha256=sha256sum; else sha256="shasum -a 256"; fi

digest() {
  # The password is the line in the file, without what editors add: a byte order mark, carriage
  # returns, blank lines, and the zero bytes between ASCII characters in UTF-16.
  password=$(tr -d '\r\000\376\377' < "$1" | sed -e "1s/^$(printf '\357\273\277')//" -e '/^[[:space:]]*$/d')
  [ -n "$password" ] || { echo "render.sh: empty or missing: $1" >&2; exit 1; }
  printf %s "$password" | $sha256 | cut -d ' ' -f 1
}

reader=$(digest "$2")
writer=$(digest "$3")
sed -e '/^#/d' -e "s/@DOMAIN@/$1/g" -e "s/@READER@/$reader/g" -e "s/@WRITER@/$writer/g"

#!/bin/sh
# Fill in users.acl: render.sh DOMAIN READER_PASSWORD_FILE WRITER_PASSWORD_FILE [ACCOUNT...] < users.acl > rendered
# Give - for READER_PASSWORD_FILE to leave out the shared account. Each ACCOUNT is viewer=PASSWORD_FILE,
# operator=PASSWORD_FILE or service:NAME=PASSWORD_FILE.
# The result contains only digests of the passwords. Use long random passwords, so that nobody can guess
# them from the digests: head -c 32 /dev/urandom | base64
set -eu
export LC_ALL=C

fail() { echo "render.sh: $1" >&2; exit 1; }

check_name() {
  case "$2" in
    "" | *[!a-z0-9._-]*) fail "not a $1: $2" ;;
  esac
}

if command -v sha256sum > /dev/null; then sha256=sha256sum; else sha256="shasum -a 256"; fi

digest() {
  # The password is the line in the file, without what editors add: a byte order mark, carriage
  # returns, blank lines, and the zero bytes between ASCII characters in UTF-16.
  password=$(tr -d '\r\000\376\377' < "$1" | sed -e "1s/^$(printf '\357\273\277')//" -e '/^[[:space:]]*$/d')
  [ -n "$password" ] || fail "empty or missing: $1"
  printf %s "$password" | $sha256 | cut -d ' ' -f 1
}

# Print the line of the template that has the placeholder $1, for the password in the file $2.
account() {
  sha=$(digest "$2")
  printf '%s\n' "$template" | sed -n -e "s/@SERVICE@/${3:-}/g" -e "s/@$1@/$sha/p"
}

[ $# -ge 3 ] || fail "usage: render.sh DOMAIN READER_PASSWORD_FILE WRITER_PASSWORD_FILE [ACCOUNT...]"
check_name domain "$1"
template=$(sed -e '/^#/d' -e "s/@DOMAIN@/$1/g")
printf '%s\n' "$template" | sed -e '/#@[A-Z]*@/d'
[ "$2" = - ] || account READER "$2"
account WRITER "$3"
shift 3
for argument in "$@"; do
  case "$argument" in
    viewer=*) account VIEWER "${argument#*=}" ;;
    operator=*) account OPERATOR "${argument#*=}" ;;
    service:*=*)
      service=${argument%%=*}
      check_name service "${service#service:}"
      account PASSWORD "${argument#*=}" "${service#service:}"
      ;;
    *) fail "not viewer=FILE, operator=FILE or service:NAME=FILE: $argument" ;;
  esac
done

#!/bin/sh
# Three real catalogd go through a key rotation during a partition: bazel test :rotation_test
set -eu

on() {
  config=$CLUSTER/$1/sottod.toml
  shift
  sotto --config "$config" "$@"
}

# within SECONDS DESCRIPTION COMMAND...: repeats the command until it succeeds.
within() {
  deadline=$(($(date +%s) + $1)) description=$2
  shift 2
  until "$@" || [ "$(date +%s)" -gt $deadline ]; do sleep 0.2; done
  [ "$(date +%s)" -le $deadline ] || { echo "failed: $description" >&2; exit 1; }
  echo "ok: $description"
}

answers() { on "$1" query catalog "$2" --node "$1" | grep -q "\"$3\""; }
sees_dead() { [ "$(on "$1" members -o tsv | cut -f 3 | grep -c dead)" = "$2" ]; }
key_of() { on "$1" status -o tsv | grep '^key.id' | cut -f 2; }
uses_key() { [ "$(key_of "$1")" = "$2" ]; }

within 60 "n1 writes a value" answers n1 tea=3 OK
old_key=$(key_of n1)

isolate n3
within 60 "n1 loses n3" sees_dead n1 1
within 60 "n3 loses the others" sees_dead n3 2
on n1 keys rotate
new_key=$(key_of n1)
within 5 "n1 has a new key" test "$new_key" != "$old_key"
within 5 "n3 still has the old key" uses_key n3 "$old_key"

expires_at=$(($(date +%s) + 58)) # just below Catalog::kMaxAgeTicks
within 20 "n3 caches the value" answers n3 tea 3
within 20 "n1 changes the value" answers n1 tea=4 OK
within 20 "n3 still has the old value" answers n3 tea 3

heal
within $((expires_at - $(date +%s))) "n3 refreshes the value before it expires" answers n3 tea 4
on n3 wait --members 3 --key-agreed
for node in n1 n2 n3; do within 60 "$node uses the new key" uses_key $node "$new_key"; done

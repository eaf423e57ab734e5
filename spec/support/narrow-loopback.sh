#!/bin/sh
# Runs a command in a network namespace whose only address is 127.0.0.1, as on the loopback interface of macOS, and which silently drops
# multicast. For example: spec/support/narrow-loopback.sh npm test
set -eu
PATH="$PATH:/usr/sbin:/sbin"
set -- --net sh -euc '
  ip link set lo up
  ip address del 127.0.0.1/8 dev lo
  ip address add 127.0.0.1/32 dev lo
  nft "add table ip narrow; add chain ip narrow input { type filter hook input priority 0; }; add rule ip narrow input ip daddr 224.0.0.0/4 drop"
  exec "$@"' sh "$@"
if [ "$(id -u)" -ne 0 ]; then set -- --user --map-root-user "$@"; fi
exec unshare "$@"

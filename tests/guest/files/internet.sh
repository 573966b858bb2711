#!/bin/sh
# The guest's "internet": a network namespace behind its default route, with a resolver and the mock Docker Hub.
set -eu

ip netns add internet
ip link add uplink type veth peer name eth0 netns internet
ip -n internet address add 192.0.2.1/24 dev eth0
ip -n internet address add 198.51.100.1/32 dev lo
ip -n internet link set lo up
ip -n internet link set eth0 up
ip netns exec internet dnsmasq --conf-file= --no-resolv --no-hosts --local=/#/ \
    --host-record=registry-1.docker.io,auth.docker.io,production.cloudflare.docker.com,198.51.100.1
exec ip netns exec internet python3 /usr/local/lib/guest/hub.py /srv/hub

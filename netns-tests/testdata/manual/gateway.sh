#!/bin/sh
# gateway.sh N: a second card, eth1, with 10.0.0.N. Unlike inside.sh, it needs no VLANs, which a host's kernel may
# lack. Both cards are on one segment, so each answers ARP only for its own addresses.
set -e
sysctl -qw net.ipv4.conf.all.arp_ignore=1 net.ipv4.conf.all.arp_announce=2
ip link add link eth0 name eth1 type macvlan mode bridge
ip addr add "10.0.0.$1/24" dev eth1
ip link set eth1 up

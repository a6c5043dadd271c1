#!/bin/sh
# gateway.sh d1|d2|inside: gives a director a second card and conntrackd, or moves a host behind the gateway.
set -e
case $1 in
inside)
	ip addr flush dev eth0
	ip addr add 10.0.0.221/24 dev eth0
	exec ip route add default via 10.0.0.1
	;;
d1) address=10.0.0.210 ;;
d2) # gets the commands that the page shows for d1, up to the push
	address=10.0.0.211
	sed -n '/clusterctl/d; s/^    d1# //p' "$(dirname "$(readlink -f "$0")")/../../../docs/conntrackd.md" | sh -e
	;;
esac
# A host's kernel may lack the VLANs of inside.sh. Both cards are on one segment, so each must answer ARP only for its
# own addresses.
sysctl -qw net.ipv4.conf.all.arp_ignore=1 net.ipv4.conf.all.arp_announce=2
ip link add link eth0 name eth1 type macvlan mode bridge
ip addr add "$address/24" dev eth1
ip link set eth1 up
exec ./conntrackd.sh "$1"

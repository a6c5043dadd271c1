// Package firewall says whether a host's packet filter drops a packet, by which rule, and which
// command lets it through. It reads what nft and iptables-save print, and follows a packet through
// NOTRACK, DNAT and redirect rules.
//
// A rule that tests something unknown, such as a rate, is tried both as a match and as none. A packet
// counts as dropped only if it is dropped in every case. If the cases differ, the rule is a [Doubt].
package firewall

package keepalived

import (
	"fmt"

	"quorate/node"
	"quorate/vrrp"
)

// Words returns the log line that keepalived 2.2.7 has for an event about an advert (measured), because
// scripts search for it. ok is false where it has none. The sender and the entry's detail follow.
func Words(e node.Entry) (words string, ok bool) {
	f, from := e.Facts, "an unknown host"
	if f.Peer.IsValid() {
		from = f.Peer.String()
	}
	switch {
	case e.Event == node.EventVRRPRejected:
		words = rejection(e.Reason, f.Facts, from)
	case e.Event == node.EventVRRPLowerPriority && f.Case == vrrp.CaseDiscarded:
		words = fmt.Sprintf("received lower priority (%d) advert from %s - discarding", f.Theirs, from)
	case e.Event == node.EventVRRPLowerPriority && f.Ours > 0:
		words = fmt.Sprintf("Received advert from %s with lower priority %d, ours %d, forcing new election",
			from, f.Theirs, f.Ours)
	case e.Event == node.EventVRRPPriorityZero && f.Case == vrrp.CaseAnswered:
		words = "Master received priority 0 message"
	case e.Event == node.EventVRRPPriorityZero:
		words = "Backup received priority 0 advertisement"
	case e.Event == node.EventVRRPInterval:
		words = "advertisement interval updated by master"
	}
	if words == "" {
		return "", false
	}
	return fmt.Sprintf("%s (from %s: %s)", words, from, e.Detail), true
}

// rejection returns keepalived's words for a rejected advert, or "".
func rejection(reason string, f vrrp.Facts, from string) string {
	switch {
	case f.Case == vrrp.CasePassword:
		return "received an invalid passwd!"
	case f.Case == vrrp.CaseAH && reason == "auth":
		return "IPSEC-AH : invalid IPSEC HMAC-MD5 value"
	case f.Case == vrrp.CaseAH:
		return "Received AH header but auth type not AH"
	case f.Case == vrrp.CaseNoAH:
		return "No AH header but auth type is AH"
	case f.Case == vrrp.CaseMulticast:
		return "Expected unicast packet but received multicast packet"
	case f.Case == vrrp.CaseUnlisted:
		return "unicast source address " + from + " not a unicast peer"
	case reason == "length":
		return "vrrp packet of wrong length"
	case reason == "addr_list" && f.Got == f.Want:
		return "ip address associated with VRID not present in MASTER advert"
	case reason == "checksum" && f.Got != "":
		return "Invalid VRRPv" + f.Got + " checksum"
	case f.Got == "" || mismatches[reason] == "":
		return ""
	}
	return fmt.Sprintf(mismatches[reason], f.Got, f.Want)
}

// mismatches take the advert's value and the expected one.
var mismatches = map[string]string{
	"auth_type": "received a %s auth, expecting %s!",
	"interval":  "advertisement interval mismatch mine=%[2]s sec rcv'd=%[1]s sec",
	"version":   "wrong version. Received %s and expect %s",
	"addr_list": "received an unexpected ip number count %s, expected %s!",
	"ttl":       "invalid TTL/HL. Received %s and expect %s",
	"type":      "Invalid packet type. %s and expect %s",
	"sequence":  "IPSEC-AH : sequence number %s already processed. Packet dropped. Local(%s)",
}

package keepalived

import (
	"fmt"
	"regexp"
	"strings"
	"time"

	"quorate/node"
)

// Words puts what is noted about an advert into the words that keepalived 2.2.7 logs for
// it (measured), for the sake of everything that looks for them; ok is false where it has none. Who
// sent it and what we know more stands behind.
func Words(e node.Entry) (words string, ok bool) {
	from := "an unknown host"
	if m := sentBy.FindStringSubmatch(e.Trigger); m != nil {
		from = m[1]
	}
	for _, l := range lines {
		if e.Event != l.event || l.reason != "" && e.Reason != l.reason {
			continue
		}
		m := l.detail.FindStringSubmatch(e.Detail)
		if m == nil || l.differ && m[1] == m[2] {
			continue
		}
		words := strings.ReplaceAll(l.words, "$from", from)
		for k := 1; k < len(m); k++ {
			words = strings.ReplaceAll(words, fmt.Sprintf("$%d", k), asNumber(m[k]))
		}
		return fmt.Sprintf("%s (from %s: %s)", words, from, e.Detail), true
	}
	return "", false
}

// asNumber is how keepalived writes an authentication type, and a duration in seconds.
func asNumber(word string) string {
	if n, ok := map[string]string{"none": "0", "pass": "1", "ah": "2"}[word]; ok {
		return n
	}
	if d, err := time.ParseDuration(word); err == nil {
		return fmt.Sprint(d.Seconds())
	}
	return word
}

var sentBy = regexp.MustCompile(`^packet \d+ from (\S+) on `)

// lines are in the order in which they are tried: the first whose detail matches counts.
var lines = []struct {
	event  node.EventKind
	reason string
	detail *regexp.Regexp
	words  string
	differ bool // only if $1 and $2 do
}{
	{node.EventVRRPRejected, "auth", regexp.MustCompile(`^the password`), "received an invalid passwd!", false},
	{node.EventVRRPRejected, "auth", regexp.MustCompile(`authentication header|parameter index|IP header`), "IPSEC-AH : invalid IPSEC HMAC-MD5 value", false},
	{node.EventVRRPRejected, "auth_type", regexp.MustCompile(`auth_type (\w+), but this instance uses (\w+)`),
		"received a $1 auth, expecting $2!", false},
	{node.EventVRRPRejected, "auth_type", regexp.MustCompile(`^an authentication header`), "Received AH header but auth type not AH", false},
	{node.EventVRRPRejected, "auth_type", regexp.MustCompile(`authentication header`), "No AH header but auth type is AH", false},
	{node.EventVRRPRejected, "interval", regexp.MustCompile(`interval is (\S+), but this instance uses (\S+)`),
		"advertisement interval mismatch mine=$2 sec rcv'd=$1 sec", false},
	{node.EventVRRPRejected, "version", regexp.MustCompile(`version (\d+), but this instance uses version (\d+)`),
		"wrong version. Received $1 and expect $2", false},
	{node.EventVRRPRejected, "addr_list", regexp.MustCompile(`(\d+) advertised, (\d+) configured`),
		"received an unexpected ip number count $1, expected $2!", true},
	{node.EventVRRPRejected, "addr_list", regexp.MustCompile(``), "ip address associated with VRID not present in MASTER advert", false},
	{node.EventVRRPRejected, "ttl", regexp.MustCompile(`^TTL (\d+), expected (\d+)`), "invalid TTL/HL. Received $1 and expect $2", false},
	{node.EventVRRPRejected, "checksum", regexp.MustCompile(`for version (\d)`), "Invalid VRRPv$1 checksum", false},
	{node.EventVRRPRejected, "type", regexp.MustCompile(`^message type (\d+), expected (\d+)`), "Invalid packet type. $1 and expect $2", false},
	{node.EventVRRPRejected, "length", regexp.MustCompile(``), "vrrp packet of wrong length", false},
	{node.EventVRRPRejected, "sequence", regexp.MustCompile(`^sequence number (\d+) is not newer than (\d+)`),
		"IPSEC-AH : sequence number $1 already processed. Packet dropped. Local($2)", false},
	{node.EventVRRPRejected, "destination", regexp.MustCompile(`expected unicast`),
		"Expected unicast packet but received multicast packet", false},
	{node.EventVRRPRejected, "peer", regexp.MustCompile(`^unicast source`), "unicast source address $from not a unicast peer", false},
	{node.EventVRRPLowerPriority, "", regexp.MustCompile(`^priority (\d+) < (\d+)`),
		"received lower priority ($1) advert from $from - discarding", false},
	{node.EventVRRPLowerPriority, "", regexp.MustCompile(`^the sender has priority (\d+) and this host has (\d+)`),
		"Received advert from $from with lower priority $1, ours $2, forcing new election", false},
	{node.EventVRRPPriorityZero, "", regexp.MustCompile(`replied with an advert`), "Master received priority 0 message", false},
	{node.EventVRRPPriorityZero, "", regexp.MustCompile(``), "Backup received priority 0 advertisement", false},
	{node.EventVRRPInterval, "", regexp.MustCompile(``), "advertisement interval updated by master", false},
}

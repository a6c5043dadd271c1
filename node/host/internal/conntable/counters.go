package conntable

import (
	"os"
	"strconv"
	"strings"

	"quorate/internal/rules/stranded"
)

// ReadCounters returns the kernel's statistics. Those that cannot be read are 0.
func ReadCounters(ipv6 bool) stranded.Counters {
	snmp, _ := os.ReadFile("/proc/net/snmp")
	var snmp6 []byte
	if ipv6 {
		snmp6, _ = os.ReadFile("/proc/net/snmp6")
	}
	return parseCounters(string(snmp), string(snmp6))
}

// parseCounters reads snmp, where a line of names precedes each line of values, and snmp6, which has one pair a line.
func parseCounters(snmp, snmp6 string) (c stranded.Counters) {
	wanted := map[string]*uint64{"PassiveOpens": &c.Accepted, "ActiveOpens": &c.Dialled, "CurrEstab": &c.Established,
		"ForwDatagrams": &c.Forwarded, "Ip6OutForwDatagrams": &c.Forwarded}
	add := func(name, value string) {
		if n, err := strconv.ParseUint(value, 10, 64); err == nil && wanted[name] != nil {
			*wanted[name] += n
		}
	}
	lines := strings.Split(snmp, "\n")
	for k := 0; k+1 < len(lines); k += 2 {
		if !strings.HasPrefix(lines[k], "Tcp:") && !strings.HasPrefix(lines[k], "Ip:") {
			continue
		}
		names, values := strings.Fields(lines[k]), strings.Fields(lines[k+1])
		for n := range min(len(names), len(values)) {
			add(names[n], values[n])
		}
	}
	for line := range strings.Lines(snmp6) {
		if pair := strings.Fields(line); len(pair) == 2 {
			add(pair[0], pair[1])
		}
	}
	return c
}

package identity

import (
	"errors"
	"fmt"
	"net"
	"strings"
)

// DefaultPort is the TCP port of a member's listener when an address is given without one.
const DefaultPort = "8377"

// WithPort completes an address written without a port.
func WithPort(address string) string {
	if _, _, err := net.SplitHostPort(address); err == nil || address == "" {
		return address
	}
	if ip := net.ParseIP(address); ip != nil {
		return net.JoinHostPort(address, DefaultPort)
	}
	if host, port, err := net.SplitHostPort(address + ":" + DefaultPort); err == nil {
		return net.JoinHostPort(host, port)
	}
	return address
}

// CheckAddress says what is wrong with a member's address, which must be host:port with a port that
// can be dialled.
func CheckAddress(a string) error {
	host, port, err := net.SplitHostPort(a)
	if err != nil {
		return fmt.Errorf("address %q: want HOST:PORT, for example 10.0.0.1:%s", a, DefaultPort)
	}
	if host == "" {
		return fmt.Errorf("address %q: no host is given; the other members need a host name or IP address "+
			"to reach this member", a)
	}
	if ip := net.ParseIP(host); ip != nil && ip.IsUnspecified() {
		return fmt.Errorf("address %q: other members cannot connect to %s; give an address at which they "+
			"can reach this host", a, host)
	}
	if strings.ContainsAny(host, " \t\r\n/%\\\"'") || len(host) > 253 {
		return fmt.Errorf("address %q: not a host name or IP address", a)
	}
	var n int
	if _, err := fmt.Sscanf(port, "%d", &n); err != nil || n < 1 || n > 65535 || fmt.Sprint(n) != port {
		return fmt.Errorf("address %q: port %q is not a number from 1 to 65535", a, port)
	}
	return nil
}

// CheckName says what is wrong with a node's name: it is a config-id, a word in keys of the store
// and in a certificate.
func CheckName(n string) error {
	if n == "" {
		return errors.New("the director's name is missing")
	}
	if len(n) > 63 {
		return fmt.Errorf("node name %q: longer than 63 characters", n)
	}
	for _, r := range n {
		ok := r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || r == '-' || r == '_' ||
			r == '.'
		if !ok {
			return fmt.Errorf("node name %q: %q is not a letter, digit, '-', '_' or '.'", n, r)
		}
	}
	if n[0] == '-' || n[0] == '.' {
		return fmt.Errorf("node name %q: must begin with a letter or digit", n)
	}
	return nil
}

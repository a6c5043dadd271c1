// Package sourcenat reports source NAT rules that break connections when a VIP moves.
package sourcenat

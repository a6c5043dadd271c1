// Package conntab finds out how large the hash table of IPVS connections can become, before and after a reboot.
// It also defines when a conntrack table counts as full.
package conntab

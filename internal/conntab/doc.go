// Package conntab finds out how large the hash table of IPVS connections can become without a reboot.
package conntab

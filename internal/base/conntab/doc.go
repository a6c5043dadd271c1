// Package conntab finds out how large the hash table of IPVS connections can become, before and after a reboot.
package conntab

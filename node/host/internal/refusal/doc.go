// Package refusal finds out whom this host's firewall would refuse as the owner of a VIP.
package refusal

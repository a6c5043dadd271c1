package api

import (
	"net/netip"

	"quorate/cluster"
)

// AddressRequest is the body of POST /api/v1/members/NAME/address.
type AddressRequest struct {
	Address string `json:"address"`
}

// AddressResult says how far a new address is.
type AddressResult struct {
	Name    string `json:"name"`
	Address string `json:"address"`
	Here    bool   `json:"here"`  // the host has it
	Known   bool   `json:"known"` // the member list has it
	// Sought says that the member does not answer, and that the asked director keeps looking for it at Address.
	Sought bool `json:"sought,omitempty"`
}

// RekeyResult says how far a director's new key is.
type RekeyResult struct {
	Name  string      `json:"name"`
	Key   cluster.Key `json:"key"`   // the public half
	Known bool        `json:"known"` // the member list has it
	// Behind are directors that may not know it yet, and would take the old one.
	Behind []string `json:"behind,omitempty"`
}

// HostOf is the IP address of a member, if it is given as one.
func HostOf(m cluster.Member) netip.Addr {
	ap, err := netip.ParseAddrPort(m.Address)
	if err != nil {
		return netip.Addr{}
	}
	return ap.Addr().Unmap()
}

// Package elector is the state machine of the vrrp worker. It runs all vrrp_instances of one director
// and connects the five steps that decide who holds a VIP:
//
//	admission -> peers -> policy -> vrrp -> host state
//
// The first four are packages of their own. This package decides nothing about ownership: ownership.go
// collects the policy's input and hands its decision to the protocol. The host state is here: addresses
// and routes (hoststate.go), announcements (announce.go, claims.go, audit.go) and the fences (fence.go).
package elector

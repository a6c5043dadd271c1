package bfd

import "fmt"

// State of a session (RFC 5880 6.2). What makes it change is the state that the other one tells,
// and its silence:
//
//	         hears Down                hears Init or Up
//	┌──────┐ ─────────────> ┌──────┐ ─────────────────> ┌────┐
//	│ Down │                │ Init │                    │ Up │
//	└──────┘ <───────────── └──────┘                    └────┘
//	 │  ^  ^  silence, AdminDown                         │ ^
//	 │  │  └── silence, hears Down or AdminDown ─────────┘ │
//	 │  └───────── hears Up: ignored                       │
//	 └──────────── hears Init ─────────────────────────────┘
type State uint8

// The numbers are those on the wire.
const (
	AdminDown State = iota // switched off, which is no failure
	Down
	Init // hears the other one, and does not know yet whether that one hears
	Up
)

// String is the word of the RFC.
func (s State) String() string {
	return [...]string{"AdminDown", "Down", "Init", "Up"}[s&3]
}

// Diag says why a session went down the last time (RFC 5880 4.1).
type Diag uint8

// Those that are made here. Others only come from neighbours.
const (
	NoDiag       Diag = 0
	Expired      Diag = 1
	NeighborDown Diag = 3
	SwitchedOff  Diag = 7
)

// String says it in words.
func (d Diag) String() string {
	words := [...]string{"no reason given", "the detection time expired", "the echo function failed",
		"the neighbour reported that the session is down", "the forwarding plane was reset", "the path is down",
		"a concatenated path is down", "administratively down", `the neighbour reports "Reverse ` +
			`Concatenated Path Down" (RFC 5880)`}
	if int(d) < len(words) {
		return words[d]
	}
	return fmt.Sprintf("diagnostic %d", uint8(d))
}

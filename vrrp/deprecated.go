package vrrp

import (
	"fmt"
	"net/netip"
	"time"
)

// SetLease sets Limits.Forbid.
//
// Deprecated: Use [Constrain].
type SetLease struct{ Missing string }

// SetNoPreempt sets Limits.NoPreempt.
//
// Deprecated: Use [Constrain].
type SetNoPreempt struct{ Why string }

// Leave sets Limits.Resign.
//
// Deprecated: Use [Constrain].
type Leave struct{ Why string }

// Take makes a BACKUP take over at once.
//
// Deprecated: Use [Constrain] with [Claim].
type Take struct {
	Why    string
	CutOff bool
}

// Outranked reports a better MASTER whose adverts do not arrive.
//
// Deprecated: Use [Constrain] with [YieldTo].
type Outranked struct {
	By       netip.Addr
	Priority uint8
	How      string
}

// Vouched reports that other routers receive the MASTER's adverts.
//
// Deprecated: Use [Constrain] with [ExtendTimer].
type Vouched struct {
	Owner netip.Addr
	Age   time.Duration
	How   string
}

// Silent reports that the MASTER's host is unreachable.
//
// Deprecated: Use [Constrain] with [ShortenTimer].
type Silent struct {
	Owner netip.Addr
	For   time.Duration
	Skew  time.Duration
}

// SetMute reports why adverts cannot be sent, or with an empty Why that they can.
//
// Deprecated: Use [Constrain] with [Delivery].
type SetMute struct{ Why string }

// Heeded reports whether another router receives this router's adverts.
//
// Deprecated: Use [Constrain] with [Delivery].
type Heeded struct {
	By    netip.Addr
	Hears bool
}

func (SetLease) event()     {}
func (SetNoPreempt) event() {}
func (Leave) event()        {}
func (Take) event()         {}
func (Outranked) event()    {}
func (Vouched) event()      {}
func (Silent) event()       {}
func (SetMute) event()      {}
func (Heeded) event()       {}

// translate returns the Constrain that a deprecated event stands for.
func (i *Instance) translate(ev Event) Constrain {
	c := Constrain{Limits: i.limits}
	switch e := ev.(type) {
	case SetLease:
		c.Limits.Forbid = e.Missing
	case SetNoPreempt:
		c.Limits.NoPreempt = e.Why
	case Leave:
		c.Limits.Resign = e.Why
	case Take:
		if c.Directive = (Claim{ReasonOrder, e.Why}); e.CutOff {
			c.Directive = Claim{ReasonCutOff, e.Why}
		}
	case Outranked:
		c.Directive = YieldTo{Master: e.By, Priority: e.Priority, Evidence: e.How}
	case Vouched:
		c.Directive = ExtendTimer{e.Owner, e.Age, e.How}
	case Silent:
		c.Directive = ShortenTimer{Master: e.Owner, For: e.For, Skew: e.Skew}
	case SetMute:
		c.Directive = Delivery{Failure: e.Why}
	case Heeded:
		if c.Directive = (Delivery{Peer: e.By}); !e.Hears {
			c.Directive = Delivery{e.By, fmt.Sprintf("%v does not receive them", e.By)}
		}
	}
	return c
}

// Doubt is the former name of Wait.
//
// Deprecated: Use [Wait].
type Doubt = Wait

// Doubts is the former name of Wait.
//
// Deprecated: Use [Instance.Wait].
func (i *Instance) Doubts() (d Doubt, ok bool) { return i.Wait() }

// Deaf is the former name of Evidence.
//
// Deprecated: Use [Instance.Evidence].
func (i *Instance) Deaf() string { return i.Evidence() }

// Mute is the former name of SendFailure.
//
// Deprecated: Use [Instance.SendFailure].
func (i *Instance) Mute() string { return i.SendFailure() }

// Unheeded is the former name of Undelivered.
//
// Deprecated: Use [Instance.Undelivered].
func (i *Instance) Unheeded() bool { return i.Undelivered() }

// Unsure is the former name of OtherMaster.
//
// Deprecated: Use [Instance.OtherMaster].
func (i *Instance) Unsure() netip.Addr { return i.OtherMaster() }

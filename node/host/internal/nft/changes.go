package nft

import "context"

// Changes tells whether any program has changed nftables, which includes iptables-nft.
type Changes struct {
	ruleset
	last uint32
}

// WatchChanges works until ctx ends. It may wait for the kernel to load nf_tables, and returns nil without that.
func WatchChanges(ctx context.Context) *Changes {
	c := &Changes{}
	c.open()
	if c.last = c.generation(); c.last == 0 {
		c.close()
		return nil
	}
	context.AfterFunc(ctx, c.close)
	return c
}

// Happened reports whether there was a change since the last call. It does not block.
func (c *Changes) Happened() bool {
	if c == nil {
		return false
	}
	before := c.last
	c.last = c.generation()
	return c.last != before
}

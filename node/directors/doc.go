// Package directors decides what takes all directors of a cluster together: whether addresses can be
// moved and where to, and whether a push has made anything worse.
//
// A drain of a director that announces routes needs a replacement, unless it is forced. For an
// active-active VIP, another director must be active and have at least as many BGP sessions. For a
// vrrp_instance, the next owner needs a BGP session.
package directors

// Package fitness answers one question: would this director serve an instance as well as its owner does?
//
// Each director knows [Facts] about itself. The checker worker supplies those about real servers and the host, the
// cluster worker those about connections, the vrrp worker those about scripts, and the elector adds its trackers.
// The elector shows the result in its status, and tells it to a backup that asks.
//
// [Judge] compares a candidate's facts with the owner's. A fault counts only if the owner lacks it: a real server
// that is dead for everyone makes no director unfit. The election's policy, status, drain and failover all use
// that one answer.
package fitness

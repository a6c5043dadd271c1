// Package policy decides who holds a VIP, wherever that is more than plain VRRP.
//
// [Decide] is a pure function. It answers four questions for one instance: may this director hold the
// VIP, may it preempt, at which priority, and when does its master-down timer end. policy.go,
// deaf.go and isolated.go have the rules, and TestPrecedence shows which rule wins where two meet.
//
// With three or more directors, a master whose adverts are lost yields even if it cannot reach the new
// master at all: it yields on the new master's next gratuitous ARP.
//
// In a fast takeover, 50 points of priority are a head start of only 23 ms. A backup that notices the failure
// sooner can win instead, and the VIP then moves again.
package policy

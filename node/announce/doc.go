// Package announce decides which VIPs a director announces by BGP, and how attractive each route is.
// [Announcer] is a pure state machine. It has no say in who owns a vrrp_instance.
//
// A VIP of a vrrp_instance is announced while it is on this host. An active-active VIP is announced by
// every director that can serve it. One rule covers every reason why a director should not get traffic:
//
//  1. The director demotes its route at once, with a higher MED and the graceful shutdown community. The
//     router then prefers any better director. If all are equally impaired, it keeps using all of them.
//     This step needs neither the quorum nor the other directors.
//  2. The director withdraws the route once its traffic has left, and only while another director
//     reports an active route.
//
// So lost or late reports can delay a withdrawal, but cannot make all directors withdraw.
//
// "last_resort off" trades that guarantee for anycast across clusters: a director that has failed or is
// drained withdraws in any case. One that merely lacks recent results (scripts.go) still follows the rule.
//
// Read state.go first, then decide.go.
//
// A director becomes degraded once another has had more working services on the VIP for delay_loop plus
// 5 s. It becomes partial once another has reached more real servers for longer than a check needs to notice
// a failure (reach.go). A new owner lowers its MED for as long as routers may have a previous owner's route (bid.go).
package announce

// Package daemon is clusterd, which runs on every director.
//
//	clusterd                     a member of a cluster: the state directory says of which
//	clusterd -n -f FILE          standalone: does with a keepalived.conf what keepalived does
//	clusterd -t -f FILE          test the file, exit 0, 4 or 5 as keepalived
//
// The process started by hand is a small parent (host.Watch). It runs itself again as the workers
// vrrp and checker. The third worker is a process of clusterctl: with the store's
// libraries, which that program has anyway, each of the others would take 5 MB more and twice as
// long to start.
//
// main.go maps flags and signals to a settings value; worker.go runs the part a process was started
// for.
package daemon

// Package bench compares quorate with its peers on the same machine in the same run. Each
// benchmark prints ours, the peer's and the ratio; bench/run runs them all.
//
// Those whose name begins with Sim measure the simulator, which has no peer: a simulated day of
// three directors, in simulated seconds per second of CPU time of the process, so that other work
// on the machine does not count, and in frames read by gopacket at the same cost.
//
// A benchmark fails on a regression: each bound is a ratio to the peer of the same run, just above
// the current one. Figures without a peer are only reported. docs/contributing/benchmarks.md has the figures, the
// goals and the profiles.
//
// Checks are measured on this kernel, whether it has IPVS or not, and IPVS in a guest of User Mode
// Linux for each daemon:
//
//	go test ./bench -run "^$" -bench "Checks|Reload|Programming" -benchtime 1x -rounds 1
//
//	go test ./bench -run '^$' -bench 'Push$' -benchtime 1x -rounds 5                three directors, and a file of 10,000 services
//	go test ./bench -run '^$' -bench RealServer -benchtime 1x -rounds 5             rs add and rs remove
//
//	go test ./bench -run '^$' -bench 'Sim(VRRP|Store)' -benchtime 1x            without and with random faults; -short: two hours
//	go test ./bench -run '^$' -bench SimStore -short -cpuprofile cpu.prof       where the time goes
//
// Connections reach the kernel of another director, beside the kernel's own multicast daemon. A
// guest has one processor for all directors, so only an idle machine gives times that count:
//
//	go test ./bench -run '^$' -bench Flows
//
// What forwarding and sync cost, beside the kernel's own daemons, and sync's memory at 100,000 connections a second:
//
//	bench/run -forwarding
//	go test ./bench -run '^$' -bench SyncScale -benchtime 1x
//
// Connection sync with 2, 4 and 8 directors that are all active:
//
//	go test ./bench -run '^$' -bench ActiveSync -benchtime 1x      the cluster workers
//	go test ./bench -run '^$' -bench ActiveKernel -benchtime 1x    whole directors, in a guest
//
// The store is compared with an etcd of three members, processes on the same disk as ours:
//
//	go test ./bench -run '^$' -bench '^BenchmarkStore$' -benchtime 1x
//	go test ./bench -run '^$' -bench 'Idle$' -benchtime 1x                      the whole cluster worker, while nothing happens
//
// CPU time of 255 instances beside keepalived, and of all processes of an idle director:
//
//	go test ./bench -run '^$' -bench 'Scale/255-instances-v2|IdleDirector' -benchtime 1x -rounds 3
//
// In a profile of HTTP checks (perf record -e cpu-clock -g), 77 % of the time is in the kernel, mostly
// for opening and closing the connection and sending the request. Go's scheduler takes 9 %. In
// BenchmarkProgramming, filling the IPVS table takes about a tenth of the start time.
package bench

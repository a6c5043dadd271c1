// Package demo is the main job of the project, run by "make demo" and "clusterctl demo": it opens
// a private lab, makes three directors a cluster, pushes one keepalived.conf to them, cuts the
// power of the virtual IP's owner and shows what a client saw.
//
// # Levels
//
// What the lab is made of depends on the machine; [Run] takes the best that works and says why
// not a better one:
//
//	netns   network namespaces; this kernel's IPVS
//	uml     the same lab on a User Mode Linux kernel of its own, for its IPVS
//	vip     network namespaces without IPVS: only the virtual IP is shown, each director has a web server
//
// At level vip, the default fault is preceded by its planned counterpart: the owner is drained, rebooted and
// undrained during slow downloads (maintenance.go). A kernel that cannot do that skips the step.
//
// A guest needs a whole CPU. The host measures how long the guest waits for one (cpu.go). If it waits
// most of the time before it has a result, [Auto] stops it and starts again at level vip (guest.go). With
// an explicit level, or where there is no lower one, the demo only warns.
//
// The program is started again inside the namespaces (netns.Enter) and, for uml, inside the guest,
// each time with the arguments it was started with: whoever calls Run must come to the same call
// again.
//
// [Shell] opens the same lab with nothing set up, and a shell on the first director.
//
// With Options.ECMP, both use an [ECMPLab]: all directors share the VIP behind a BGP router. The
// files ecmp*.go hold that lab, its client and its demo.
//
// # What is real
//
// The directors run clusterd and are told what to do through clusterctl, as an operator would. They
// elect over VRRP on a switch, agree by raft, and their kernels balance. Real servers and the
// client are sockets of this process, opened in their hosts. Who owns the address is read from the
// kernels.
//
// # Reading order
//
// demo.go chooses where to run, show.go is the sequence of events, cluster.go sets up the cluster,
// and report.go says what came of it. shell.go is for [Shell]. The client is that of internal/harness/lab.
package demo

// Package traffic keeps the last hour of each virtual server's traffic in memory, for the dashboard's
// graphs. It needs neither the store nor a quorum.
//
// Every 10 seconds, or every minute if the IPVS table is large, the cluster worker asks the checker
// worker what the kernel has forwarded. The answer becomes a sample, which lists only the services
// that had traffic. The samples of one process form a run, which has a random ID and numbers them.
//
// Each director also copies the samples that it lacks from the others, whichever run they belong to.
// So the history of a dead director survives, a restarted director gets its own history back, and a
// query never waits for another director. A query adds up all runs, and therefore need not know which
// director owned a VIP.
//
// Samples travel with their age instead of a timestamp, and are kept by the monotonic clock. Wall
// clocks may differ or jump.
//
// A service takes 28 bytes in a sample, and all samples together at most 20 MiB. That is an hour of
// 10,000 busy services. Beyond the limit, the oldest samples are dropped.
package traffic

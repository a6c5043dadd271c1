// Package tickle sends the segments of package stranded, and captures the answers.
//
// A SYN+ACK takes the kernel's usual path, so it reaches clients on this host and behind IPsec too.
// Connection tracking makes no entry for it. A bare ACK would get one, and NAT with it, and a firewall may
// drop a reset. These two therefore leave as frames, past netfilter. Segments in a client's name to this
// host's own end of a connection take the usual path too, so that DNAT leads them to a container.
package tickle

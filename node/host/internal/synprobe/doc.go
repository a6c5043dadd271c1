// Package synprobe tests whether a TCP service accepts connections through the owner of its VIP.
//
// It sends a SYN on a packet socket, to the VIP's MAC address or to the gateway's. It waits for the reply,
// and resets the connection. An ordinary socket would not do: a backup has the same IPVS table as the owner, and would
// balance its own connection straight to a real server. The handshake is never completed, so
// applications do not see or log the probes.
//
// [Watch] only listens, for the segments of real clients.
//
// The two headers are built by hand, because gopacket would enlarge every clusterd process.
package synprobe

// Package advert sends and receives VRRP adverts. [Socket] is a raw socket, [Poller] signals
// readable sockets to the event loop, and [SendTracker] detects instances whose adverts do not leave
// the host.
package advert

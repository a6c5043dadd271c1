package lab

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"syscall"

	"golang.org/x/sys/unix"

	"quorate/sim/netns"
)

// Protocol is the transport of a service.
type Protocol string

// Over TCP, requests and responses are HTTP/1.1. Over UDP, each is one datagram.
const (
	TCP Protocol = "tcp"
	UDP Protocol = "udp"
)

// Limits of the request that a server sends back.
const (
	maxEcho     = 1 << 20
	maxDatagram = 1024
)

// Serve answers on a port of all the host's addresses. A response is the host's name, a newline and the
// request's payload. stop closes the port and its connections.
func Serve(h *netns.Host, p Protocol, port uint16) (stop func(), err error) {
	serve := serveTCP
	if p == UDP {
		serve = serveUDP
	}
	server, err := serve(h, fmt.Sprintf(":%d", port))
	if err != nil {
		return nil, fmt.Errorf("server on %s: %w", h.Name(), err)
	}
	return server, nil
}

// ServeLoopback is Serve with TCP, for a service that only the host's own checks use.
func ServeLoopback(h *netns.Host, port uint16) (stop func(), err error) {
	return serveTCP(h, fmt.Sprintf("127.0.0.1:%d", port))
}

func serveTCP(h *netns.Host, address string) (stop func(), err error) {
	ln, err := h.Listen("tcp", address)
	if err != nil {
		return nil, err
	}
	web := &http.Server{
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(io.LimitReader(r.Body, maxEcho))
			_, _ = w.Write(append([]byte(h.Name()+"\n"), body...))
		}),
		// Keepalives would refresh the directors' entries of connections that are meant to be idle.
		ConnState: func(c net.Conn, state http.ConnState) {
			if tcp, ok := c.(*net.TCPConn); ok && state == http.StateNew {
				_ = tcp.SetKeepAlive(false)
			}
		},
	}
	go func() { _ = web.Serve(ln) }()
	return func() {
		_ = ln.Close() // Serve may not have registered it yet
		_ = web.Close()
	}, nil
}

func serveUDP(h *netns.Host, address string) (stop func(), err error) {
	var conn net.PacketConn
	if err := h.Do(func() (err error) {
		listen := net.ListenConfig{Control: wantPacketInfo}
		conn, err = listen.ListenPacket(context.Background(), "udp", address)
		return err
	}); err != nil {
		return nil, err
	}
	go func() {
		udp, request, info := conn.(*net.UDPConn), make([]byte, maxDatagram), make([]byte, 128)
		for {
			n, infoLen, _, from, err := udp.ReadMsgUDPAddrPort(request, info)
			if err != nil {
				return
			}
			// The request's packet info makes the VIP the source of the response.
			_, _, _ = udp.WriteMsgUDPAddrPort(append([]byte(h.Name()+"\n"), request[:n]...), info[:infoLen], from)
		}
	}()
	return func() { _ = conn.Close() }, nil
}

func wantPacketInfo(network, _ string, raw syscall.RawConn) (err error) {
	level, option := unix.IPPROTO_IPV6, unix.IPV6_RECVPKTINFO // also covers IPv4 on a dual-stack socket
	if network == "udp4" {
		level, option = unix.IPPROTO_IP, unix.IP_PKTINFO
	}
	if err := raw.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), level, option, 1) }); err != nil {
		return err
	}
	return err
}

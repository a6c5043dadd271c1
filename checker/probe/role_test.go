package probe_test

import (
	"fmt"
	"io"
	"net"
	"testing"

	"quorate/checker/probe"
	"quorate/config"
)

// serveEach runs serve for every connection, and returns a vrrp_script's check of that port.
func serveEach(t *testing.T, kind, settings, flag string, serve func(net.Conn)) *config.Check {
	l, at := listen(t, "127.0.0.1:0")
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go serve(c)
		}
	}()
	if serve == nil {
		_ = l.Close()
	}
	text := fmt.Sprintf("vrrp_script a {\n%s {\nconnect_port %d\n%s\n}\n%s\n}\n", kind, at.Port(), settings, flag)
	cfg, found := config.Parse("f", config.Files{"f": text}, config.Options{})
	if found.HasErrors() {
		t.Fatal(found)
	}
	return cfg.Scripts[0].Check
}

func TestRedisRole(t *testing.T) {
	const hello = "*4\r\n$6\r\nserver\r\n$5\r\nredis\r\n$4\r\nrole\r\n"
	for _, c := range []struct{ role, hello, want string }{
		{"*3\r\n$6\r\nmaster\r\n:0\r\n*0", "", "up: ROLE: master"},
		{"*5\r\n$5\r\nslave\r\n$1\r\nh\r\n:6379\r\n$7\r\nconnect\r\n:-1", "", "down: ROLE: the server is a replica"},
		{"*2\r\n$8\r\nsentinel\r\n*0", "", `down: ROLE: "sentinel", expected master`},
		{"-NOPERM", hello + "$6\r\nmaster", "up: ROLE: master"},
		{"-NOPERM", hello + "$7\r\nreplica", "down: ROLE: the server is a replica"},
		{"-NOPERM", "-ERR unknown command", `down: ROLE: "NOPERM"`},
		{"+master", "", `down: ROLE: the reply is not valid Redis protocol: "+master"`},
	} {
		answers := map[string]string{"PING": "+PONG", "ROLE": c.role, "HELLO 2": c.hello}
		check := serveEach(t, "REDIS_CHECK", "connect_timeout 20", "primary", func(c net.Conn) { redisServer(c, answers) })
		if got := show(attempt(t, check)); got != c.want {
			t.Errorf("%q: %s, want %s", c.role, got, c.want)
		}
	}
}

func TestUnanswered(t *testing.T) {
	says := func(text string, thenHangs bool) func(net.Conn) {
		return func(c net.Conn) {
			defer c.Close()
			c.Read(make([]byte, 4096))
			if io.WriteString(c, text); thenHangs {
				io.Copy(io.Discard, c)
			}
		}
	}
	for name, c := range map[string]struct {
		serve   func(net.Conn)
		timeout string
		want    bool
	}{
		"closed port":          {nil, "20", true},
		"closed connection":    {says("", false), "20", true},
		"stall":                {says("", true), "0.05", true},
		"stall after the head": {says("HTTP/1.0 200 OK\r\n\r\n", true), "0.05", true},
		"wrong status":         {says("HTTP/1.0 503 No\r\n\r\n", false), "20", false},
		"another protocol":     {says("SSH-2.0\r\n\r\n", false), "20", false},
	} {
		check := serveEach(t, "HTTP_GET", "url {\npath /\n}\nconnect_timeout "+c.timeout, "", c.serve)
		if r := probe.Run(t.Context(), probe.Host{}, check); r.OK || r.Unanswered != c.want {
			t.Errorf("%s: %+v", name, r)
		}
	}
}

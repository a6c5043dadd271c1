package console

import (
	"strings"
	"testing"
)

func TestWrap(t *testing.T) {
	for in, want := range map[string]string{
		"short":                                                            "short",
		"to see the packets: tshark -r a.pcapng":                           "to see the packets:\n  tshark -r a.pcapng",
		"-0.030  client: the request was lost":                             "-0.030  client: the request\n        was lost",
		"run clusterctl doctor to check the firewall of d2":                "run clusterctl doctor to check\n  the firewall of d2",
		"on d1, run ip addr flush to 10.0.0.1":                             "on d1, run\n  ip addr flush to 10.0.0.1",
		"because     the link of eth0 went down on d1":                     "because     the link of eth0\n            went down on d1",
		"! d3 does not respond   -> on d3: systemctl status clusterd":      "! d3 does not respond\n  -> on d3:\n     systemctl status clusterd",
		"run: clusterctl drain d1 --reason 'new disk, new fan'; then wait": "run:\nclusterctl drain d1 --reason 'new disk, new fan';\n  then wait",
		"\x1b[33mcolours take up no columns at\x1b[0m":                     "\x1b[33mcolours take up no columns at\x1b[0m",
		"this question is longer than a line. Continue? ":                  "this question is longer than a\n  line. Continue? ",
	} {
		if got := strings.Join(Wrap(in, 30), "\n"); got != want {
			t.Errorf("got\n%s\nwant\n%s", got, want)
		}
	}
}

func TestTableWidth(t *testing.T) {
	for width, want := range map[int]string{
		0:  "NODE  EVENT      DETAIL\nd1    link.down  eth0 has lost its carrier, so VI_1 is in FAULT\n",
		50: "NODE  EVENT      DETAIL\nd1    link.down  eth0 has lost its carrier, so\n                 VI_1 is in FAULT\n",
		40: "NODE  EVENT\nd1    link.down\n    detail: eth0 has lost its carrier,\n      so VI_1 is in FAULT\n",
	} {
		var b strings.Builder
		tw := Table(Wrapped(&b, width))
		Say(tw, "NODE\tEVENT\tDETAIL\nd1\tlink.down\teth0 has lost its carrier, so VI_1 is in FAULT\n")
		if err := tw.Flush(); err != nil || b.String() != want {
			t.Errorf("width %d: %v, got\n%swant\n%s", width, err, b.String(), want)
		}
	}
}

func TestFields(t *testing.T) {
	for width, want := range map[int]string{
		0:  "cluster  fra   quorum ok   generation 1 on 3/3\n",
		40: "cluster  fra   quorum ok\n         generation 1 on 3/3\n",
	} {
		var b strings.Builder
		if Fields(Wrapped(&b, width), "cluster  ", "fra", "quorum ok", "generation 1 on 3/3"); b.String() != want {
			t.Errorf("width %d: got\n%swant\n%s", width, &b, want)
		}
	}
}

package config

import (
	"bufio"
	"bytes"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
)

// A file full of faults, and what import makes of it, are the same to keepalived: it is asked for
// all instances, groups and scripts that it makes of each.
func TestImportMeansTheSame(t *testing.T) {
	t.Parallel()
	testenv.Need(t, "keepalived", "unshare", "ip")
	testenv.NeedRoot(t)
	const faulty = "testdata/faulty/vrrp.conf"
	data, err := os.ReadFile(faulty)
	if err != nil {
		t.Fatal(err)
	}
	text, ds := Merge("all.conf", []string{"d1"}, map[string]string{"d1": faulty},
		func(string) Source { return Files{faulty: string(data)} })
	if ds.HasErrors() {
		t.Fatal(ds.Text(nil))
	}
	if _, ds := Parse("k", Files{"k": string(data)}, Options{ConfigID: "d1"}); ds.Count(Error) < 20 {
		t.Errorf("only %d errors are left in %s", ds.Count(Error), faulty)
	}
	answers := make(chan string, 2)
	for _, conf := range []string{string(data), text} {
		go func() { answers <- topology(t, conf) }()
	}
	a, b := <-answers, <-answers
	if a != b || strings.Count(a, "VRRP Instance = ") != 4 {
		t.Errorf("keepalived makes something else of the result: %s\n%s", firstDifference(a, b), text)
	}
}

// topology is what keepalived says of its configuration when it starts, in a network of its own.
func topology(t *testing.T, conf string) string {
	dir := t.TempDir()
	file := filepath.Join(dir, "k.conf")
	if err := os.WriteFile(file, []byte(conf), 0o600); err != nil {
		t.Error(err)
		return ""
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	const links = "for i in eth0 eth1; do ip link add $i type bridge && ip link set $i up && ip addr add 10.0.${i#eth}.1/24 dev $i; done; "
	cmd := exec.CommandContext(ctx, "unshare", "-n", "sh", "-c",
		links+`exec keepalived -n -l -d -P -p "$0/pid" -r "$0/vrrp" -f "$0/k.conf"`, dir)
	out, err := cmd.StdoutPipe()
	if err == nil {
		cmd.Stderr = cmd.Stdout
		err = cmd.Start()
	}
	if err != nil {
		t.Error(err)
		return ""
	}
	// changes while it starts
	soon := regexp.MustCompile(`Sync Group =|Num member|Result =|Status =|State =|sockets`)
	stamp := regexp.MustCompile(`^.{24,25}: `)
	var all, said bytes.Buffer
	inside := false
	for s := bufio.NewScanner(out); s.Scan(); {
		line := stamp.ReplaceAllString(s.Text(), "")
		all.WriteString(line + "\n")
		if strings.HasPrefix(line, "------<") {
			inside = strings.Contains(line, "VRRP")
			if strings.Contains(line, "Interfaces") {
				_ = cmd.Process.Signal(syscall.SIGTERM)
			}
		}
		if inside && strings.HasPrefix(line, " ") && !soon.MatchString(line) {
			said.WriteString(line + "\n")
		}
	}
	_ = cmd.Wait()
	if said.Len() == 0 {
		t.Errorf("keepalived says nothing of its instances:\n%s", all.String())
	}
	return said.String()
}

// Directors share the results of checks that ask for the same; an edited one is another question.
func TestQuestion(t *testing.T) {
	ask := func(check string) string {
		t.Helper()
		conf := "virtual_server 10.0.0.1 80 {\n lb_algo rr\n lb_kind DR\n protocol TCP\n real_server 10.0.0.2 80 {\n" +
			check + "\n }\n}\n"
		c, ds := Parse("a", Files{"a": conf}, Options{ConfigID: "d1"})
		if ds.HasErrors() {
			t.Fatal(ds.Text(nil))
		}
		return c.VirtualServers[0].RealServers[0].Checks[0].Question()
	}
	const http = "HTTP_GET {\n url {\n path /\n status_code 200\n }\n %s\n}"
	first := ask(strings.ReplaceAll(http, "%s", ""))
	for _, same := range []string{"", "bindto 10.0.0.9", "bind_port 1000", "fwmark 3", "warmup 1",
		"connect_port 80"} {
		if got := ask("\n\n" + strings.ReplaceAll(http, "%s", same)); got != first {
			t.Errorf("%s asks for something else:\n%s\n%s", same, got, first)
		}
	}
	for _, other := range []string{"connect_port 81", "connect_ip 10.0.0.3", "virtualhost www", "retry 7",
		"connect_timeout 1", "http_protocol 1.1",
		"url {\n path /b\n }"} {
		if ask(strings.ReplaceAll(http, "%s", other)) == first {
			t.Errorf("%s asks for the same", other)
		}
	}
	if ask("UDP_CHECK {\n}") == ask("UDP_CHECK {\n require_reply\n}") {
		t.Error("whether any reply is wanted makes no difference")
	}
}

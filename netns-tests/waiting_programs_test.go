package netnstests

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"quorate/internal/harness/testenv"
)

// pollPort is where the application behind nginx listens. It never answers.
const pollPort = 8000

// startPrograms runs PostgreSQL, Redis and nginx on both directors. They do not replicate.
func (s *waitingSite) startPrograms() {
	testenv.Need(s, "psql", "pg_config", "redis-server", "redis-cli", "nginx", "curl")
	testenv.NeedRoot(s)
	const asPostgres = "setpriv --reuid postgres --regid postgres --clear-groups $(pg_config --bindir)/"
	data := filepath.Join(s.dir, "pg")
	s.sh("d1", fmt.Sprintf("set -e; install -d -o postgres %s; cd %[1]s; %sinitdb -A trust --no-sync --wal-segsize 1 d1; "+
		"echo host all all all trust >>d1/pg_hba.conf; cp -a d1 d2", data, asPostgres))
	for _, d := range pair {
		s.start(d, "/bin/sh", "-c", fmt.Sprintf("cd %s; exec %spostgres -D %s -h '*' -k '' -c shared_buffers=1MB "+
			"-c dynamic_shared_memory_type=mmap -c client_connection_check_interval=500ms", data, asPostgres, d))
		s.start(d, "/bin/sh", "-c", "exec redis-server --protected-mode no --save '' --loglevel warning")
		app, err := s.lab.Host(d).Listen("tcp", fmt.Sprint("127.0.0.1:", pollPort))
		s.check(err)
		s.Cleanup(func() { _ = app.Close() })
		dir := filepath.Join(s.dir, d+"-nginx")
		s.check(os.MkdirAll(dir, 0o755))
		conf := strings.Replace(fmt.Sprintf(nginxConf, d), "        location /",
			fmt.Sprintf("        location /poll { proxy_pass http://127.0.0.1:%d; proxy_read_timeout 1h; }\n        location /", pollPort), 1)
		nginx, _ := testenv.Find("nginx")
		s.start(d, nginx, "-p", dir, "-c", s.write(d+"-nginx/nginx.conf", conf), "-e", "stderr")
	}
	for _, d := range pair {
		s.sh(d, "for try in $(seq 300); do psql -h 127.0.0.1 -U postgres -c '' && redis-cli ping && curl -s 127.0.0.1 && exit; "+
			"sleep 0.1; done; exit 1")
	}
}

// waiter is a real client that waits on the VIP.
type waiter struct {
	command string
	input   io.WriteCloser
	output  bytes.Buffer
	ended   chan error
}

// Each psql holds a lock. Only the one that listens has no query running, and reads its socket at the next command.
var waiterCommands = []string{
	"psql -h VIP -U postgres -d keepalives=0 -c 'SELECT pg_advisory_lock(1)' -c 'SELECT pg_sleep(3600)'",
	"(echo 'LISTEN orders; SELECT pg_advisory_lock(2);'; cat) | psql -h VIP -U postgres -d keepalives=0 -v ON_ERROR_STOP=1",
	"redis-cli -h VIP subscribe orders",
	"curl -sS --no-keepalive http://VIP/poll",
}

// onDirector returns the output of a command.
func (s *waitingSite) onDirector(d, command string) string {
	out, _ := s.lab.Host(d).Command(s.ctx, "sh", "-c", command).CombinedOutput() // the output has the error
	return string(out)
}

// sessions counts the locks, subscribers and long polls on a director.
func (s *waitingSite) sessions(d string) string {
	locks := s.onDirector(d, `psql -h 127.0.0.1 -U postgres -Atc "SELECT count(*) FROM pg_locks WHERE locktype = 'advisory'"`)
	subscribers := s.onDirector(d, "redis-cli pubsub numsub orders | tail -1")
	return fmt.Sprintf("%s %s %d", strings.TrimSpace(locks), strings.TrimSpace(subscribers),
		len(s.sockets(d, fmt.Sprint("dport = :", pollPort))))
}

func (s *waitingSite) hasSessions(d, want string) {
	s.Helper()
	s.eventually(5*time.Second, "the sessions on "+d, func() string {
		got := s.sessions(d)
		if got != want {
			time.Sleep(100 * time.Millisecond)
		}
		return either(got == want, "", got)
	})
}

// startWaiters returns when the director has all their sessions.
func (s *waitingSite) startWaiters(d string) (list []*waiter) {
	s.Helper()
	for _, command := range waiterCommands {
		w := &waiter{command: strings.ReplaceAll(command, "VIP", vip.String()), ended: make(chan error, 1)}
		cmd := s.lab.Host("client").Command(s.ctx, "sh", "-c", w.command)
		read, write, err := os.Pipe()
		s.check(err)
		cmd.Stdin, cmd.Stdout, cmd.Stderr, w.input = read, &w.output, &w.output, write
		s.check(cmd.Start())
		s.Cleanup(func() { _, _ = read.Close(), write.Close() })
		go func() { w.ended <- cmd.Wait() }()
		list = append(list, w)
	}
	s.hasSessions(d, "2 1 1")
	return list
}

// fail checks that each waiter ends with an error.
func (s *waitingSite) fail(list []*waiter) {
	s.Helper()
	for _, w := range list {
		_, _ = io.WriteString(w.input, "SELECT 1;\n")
		_ = w.input.Close()
		select {
		case err := <-w.ended:
			if err == nil {
				s.Errorf("%s has ended without an error: %s", w.command, &w.output)
			}
		case <-time.After(releaseLimit * patience):
			s.Fatalf("%s still waits", w.command)
		}
	}
}

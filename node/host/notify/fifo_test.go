package notify

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"quorate/config"
	"quorate/internal/harness/testenv"
	"quorate/node"
	"quorate/node/host/hosttest"
	"quorate/node/host/internal/spawn"
)

// TestFifoRestart: the lines after a reload go to the new script, complete and in order, although the old
// script keeps reading for a while after SIGTERM.
func TestFifoRestart(t *testing.T) {
	for name, atExit := range map[string]string{"pipe stays": ":", "script removes the pipe": `rm "$0"`} {
		t.Run(name, func(t *testing.T) {
			dir, spawner, calls := t.TempDir(), spawn.New(), make(chan func(), 1)
			defer spawner.Close()
			f := &Fifos{Trouble: func(_ string, err error) { hosttest.Must(t, err) }, Do: func(f func()) { calls <- f },
				Start: func(c config.Command, extra []string) (*spawn.Process, error) {
					return spawn.Start(spawner, c, extra, spawn.Identity{})
				}}
			defer f.Close()
			configure := func(log, prelude string) {
				script := sh(fmt.Sprintf(`exec <"$0" >%s/%s; %s; while read -r l; do echo "$l"; done`, dir, log, prelude))
				f.Configure([]config.Fifo{{Path: config.Value[string]{V: filepath.Join(dir, "fifo")}, Script: &script}})
			}
			write := func(from, to uint8) (lines string) {
				for p := from; p < to; p++ {
					n := node.Notify{Kind: "INSTANCE", Name: "V", State: "BACKUP", Priority: p}
					f.Write(n)
					lines += n.Line()
				}
				return lines
			}
			await := func(log, want string) {
				t.Helper()
				for end := time.Now().Add(time.Minute); hosttest.ReadAll(filepath.Join(dir, log)) != want; {
					got := hosttest.ReadAll(filepath.Join(dir, log))
					if !strings.HasPrefix(want, got) || time.Now().After(end) {
						t.Fatalf("the %s script read:\n%s", log, got)
					}
					time.Sleep(10 * time.Millisecond)
				}
			}
			configure("old", "trap '"+atExit+"; timeout 0.2 cat; exit' TERM")
			before := write(1, 50)
			await("old", before)
			configure("skipped", ":")
			after := write(50, 100)
			configure("new", ":")
			select {
			case finish := <-calls:
				finish()
			case <-time.After(time.Minute):
				t.Fatal("the script was not restarted")
			}
			await("new", after+write(100, 150))
			await("old", before)
		})
	}
}

// TestFifoOwners: a pipe that exists is used only if it belongs to root or to the pipe's configured user.
func TestFifoOwners(t *testing.T) {
	testenv.NeedRoot(t)
	const nobody, stranger = 65534, 54321
	for _, owner := range []int{0, nobody, stranger} {
		for _, user := range []string{"", "root", "nobody", "65534"} {
			path := filepath.Join(t.TempDir(), "fifo")
			hosttest.Must(t, unix.Mkfifo(path, 0o666))
			hosttest.Must(t, os.Chown(path, owner, -1))
			reader, err := unix.Open(path, unix.O_RDONLY|unix.O_NONBLOCK, 0)
			hosttest.Must(t, err)
			var trouble error
			started := false
			f := &Fifos{Trouble: func(_ string, err error) { trouble = errors.Join(trouble, err) },
				Start: func(config.Command, []string) (*spawn.Process, error) {
					started = true
					return nil, nil
				}}
			f.Configure([]config.Fifo{{Path: config.Value[string]{V: path}, User: user, Script: &config.Command{}}})
			f.Write(node.Notify{Kind: "INSTANCE", Name: "V", State: "MASTER"})
			n, _ := unix.Read(reader, make([]byte, 100))
			f.Close()
			_ = unix.Close(reader)
			used := owner == 0 || owner == nobody && user != "" && user != "root"
			if n > 0 != used || started != used || trouble == nil != used {
				t.Errorf("owner %d, user %q: read %d bytes, script started: %v, %v", owner, user, n, started, trouble)
			}
		}
	}
}

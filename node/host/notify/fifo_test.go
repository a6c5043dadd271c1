package notify

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"quorate/config"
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

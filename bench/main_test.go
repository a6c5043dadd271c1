package bench

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"strconv"
	"testing"

	"quorate/internal/harness/lab"
)

const binEnv = lab.BinEnv

func TestMain(m *testing.M) { os.Exit(run(m)) }

// run builds what is to be measured and then runs the benchmarks in private namespaces, of which
// nothing is left.
func run(m *testing.M) int {
	if answer := os.Getenv(withoutIPVS); answer != "" {
		no, err := strconv.ParseUint(answer, 10, 12)
		if err == nil {
			err = execWithoutIPVS(uint32(no))
		}
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	if job := os.Getenv(memberJob); job != "" {
		if err := member(job); err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 1
		}
		return 0
	}
	if job := os.Getenv(guestJob); job != "" {
		got, err := program(job)
		if err != nil {
			fmt.Println(err)
			return 1
		}
		text, _ := json.Marshal(got)
		fmt.Printf("measured %s\n", text)
		return 0
	}
	flag.Parse()
	if f := flag.Lookup("test.bench"); f == nil || f.Value.String() == "" {
		return m.Run() // an ordinary test run: nothing to build
	}
	build := func(dir string) error { return lab.Build(".", dir, "clusterd", "clusterctl") }
	return lab.Main(build, func(blocked error) int {
		if blocked != nil {
			fmt.Fprintln(os.Stderr, blocked)
			return 1
		}
		defer printTable(os.Stdout)
		return m.Run()
	})
}

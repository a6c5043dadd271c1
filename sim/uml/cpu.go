package uml

import (
	"math/rand/v2"
	"os/exec"
	"runtime"
	"slices"
	"sync"

	"golang.org/x/sys/unix"
)

// pinned counts the guests of this process on each CPU of the host.
var pinned = struct {
	sync.Mutex
	guests map[int]int
}{guests: map[int]int{}}

// startPinned starts a guest on one CPU, the one with the fewest guests. Call release when it has
// ended.
//
// At each system call in a guest, one host process wakes another and sleeps. They never run at the
// same time, and waking an idle CPU costs more than the call.
func startPinned(cmd *exec.Cmd) (release func(), err error) {
	runtime.LockOSThread() // the child inherits the affinity of this thread
	defer runtime.UnlockOSThread()
	var allowed, one unix.CPUSet
	if unix.SchedGetaffinity(0, &allowed) != nil { // more CPUs than a CPUSet has
		return func() {}, cmd.Start()
	}
	var cpus []int
	for cpu := 0; len(cpus) < allowed.Count(); cpu++ {
		if allowed.IsSet(cpu) {
			cpus = append(cpus, cpu)
		}
	}
	// Other processes have guests too, and must not all choose the first.
	rand.Shuffle(len(cpus), func(i, j int) { cpus[i], cpus[j] = cpus[j], cpus[i] })
	pinned.Lock()
	defer pinned.Unlock()
	cpu := slices.MinFunc(cpus, func(a, b int) int { return pinned.guests[a] - pinned.guests[b] })
	pinned.guests[cpu]++
	one.Set(cpu)
	_ = unix.SchedSetaffinity(0, &one) // if that is forbidden, the guest is slower
	err = cmd.Start()
	_ = unix.SchedSetaffinity(0, &allowed)
	return func() {
		pinned.Lock()
		defer pinned.Unlock()
		pinned.guests[cpu]--
	}, err
}

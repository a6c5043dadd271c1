package spawn

import "io"

// DrainPid returns the PID of the latest drain process, or 0 if none was started.
func (s *Spawner) DrainPid() int {
	pid := make(chan int)
	s.tasks <- func() { pid <- s.drain.pid }
	return <-pid
}

type Request = request

// Ask sends a request to the runner, and returns the connection and the script's PID.
func (s *Spawner) Ask(r Request) (io.Closer, int, error) {
	conn, _, first, err := s.runner.ask(r)
	return conn, first.Pid, err
}

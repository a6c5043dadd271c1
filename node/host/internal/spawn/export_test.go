package spawn

import "io"

type Request = request

// Ask sends a request to the runner, and returns the connection and the script's PID.
func (s *Spawner) Ask(r Request) (io.Closer, int, error) {
	conn, _, first, err := s.runner.ask(r, nil)
	return conn, first.Pid, err
}

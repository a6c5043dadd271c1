package agent

import (
	"fmt"

	"quorate/node"
)

// caughtUp is called when this director has the connections of the others for the first time.
func (s *Server) caughtUp() {
	f := s.flowStatus()
	s.self.Log.Info("initial connection sync is complete", "connections", f.Conns)
	s.self.Journal.Add(node.Entry{Time: s.self.Now(), Node: s.self.Name(), Event: node.EventFlowsCaught,
		Detail: fmt.Sprintf("initial connection sync is complete (%d connections)", f.Conns)})
}

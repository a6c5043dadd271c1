package supervisor

import "quorate/internal/program/control"

// Queries and replies that messages carry. They are shared with the client library.
type (
	Question     = control.Question
	Ping         = control.Ping
	ConnQuestion = control.ConnQuestion
	Conns        = control.Conns
	Traffic      = control.Traffic
)

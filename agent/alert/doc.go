// Package alert decides what the people of a cluster are told, and which director tells them: a
// machine without I/O. Each event is one message for the cluster, and not one of each director.
//
//	m.Step(now, event)           Entry: what has happened anywhere; Looked: the status of all;
//	                             Heard: what another director has sent; Role, Delivered, Tick
//	for _, a := range m.Ready()  Look: ask for the status; Send: a message; Tell: to the others;
//	                             Repeat: the open alerts, for Alertmanager
//	m.Deadline()
//
// The director that leads the cluster sends; without a majority it is the first of those that see
// each other. It says what it has sent, and who takes its place compares that with the status of
// the cluster: what people do not know yet is sent then. At worst a message comes twice.
//
// What is over before anybody could have been told is no message, but each move of an address is.
//
// To read first: machine.go. Messages are put into words by message.go.
package alert

// Package routing performs the actions of an announce.Announcer for the checker worker. [Driver] keeps the
// kernel routes and sends the plan to the bgp worker. [Sessions] turns that worker's reports into events
// and conditions.
package routing

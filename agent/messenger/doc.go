// Package messenger tells people of what happens to the cluster, by mail and webhooks. It drives
// alert.Machine, which decides who is told of what, with the events and the status of all
// directors.
//
// To read first: messenger.go; outbox.go delivers; record.go hands undelivered alerts to the next
// sender.
package messenger

// Package notifier connects the delivery of notifications (package messenger) to the active
// configuration and the API.
package notifier

// Package messenger sends the cluster's notifications by mail and webhooks. It feeds the events and
// the status of all directors to alert.Machine, which decides what to send.
//
// Start reading at messenger.go. outbox.go delivers, and record.go hands undelivered alerts to the
// next sender.
//
// # Queues
//
// Each receiver has its own queue, and every dropped notification is logged.
//
//   - A queue holds 100 notifications. Further ones are merged into the last, which keeps each
//     object's latest state.
//   - PagerDuty's queue holds 10,000 events. A further event replaces the last one about the same
//     object, or is queued anyway if there is none. A retry resumes at the first unaccepted event.
//   - A notification older than 12 hours is dropped after its next failed attempt. PagerDuty and
//     Alertmanager have no age limit. They also learn that a problem has ended even if it has
//     meanwhile fallen below the webhook's minimum severity.
//   - A notification is dropped after five permanent rejections. For PagerDuty, only HTTP 400 counts.
//
// Alertmanager also gets the open alerts again every minute (repeat.go). Repeats are not queued or
// retried, and are sent only while the queue is empty.
//
// # Leader changes
//
// A new leader sends each receiver the latest alert that it missed about each object. A receiver
// that missed both the start and the end of a problem gets both, in order. The state of at most
// 20,000 objects passes to the new leader. For older objects, it reports a continuing failure again,
// and does not report a recovery.
package messenger

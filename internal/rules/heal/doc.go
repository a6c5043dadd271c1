// Package heal decides when the cluster moves a VIP away from an owner that is alive but fails clients. Each director
// runs a [Machine], and acts only for itself, through the failover override that an operator would use:
//
//   - An owner that has or suspects a finding about its host raises an alarm, and so does a backup whose probes fail.
//     The directors then ask each other for their status. Without an alarm nothing is sent.
//   - A move needs a finding that the owner's clients have proved, or probes that fail while no new client is served
//     (evidence.go). Failing clients alone move nothing.
//   - A fit backup tests itself for the same fault. If it passes, and the fault is seen again after that, it takes
//     the VIP (takeover.go). That order of events rules out a fault that all directors share, even a short one.
//   - The old owner takes the VIP again if the probes fail on the new owner too. Otherwise it ends the override
//     once it has been fit for a minute (aftermath.go).
//   - An owner whose VIP the network delivers to a backup announces it again (delivery.go).
//
// Overrides are written by compare-and-swap, so two backups do not both act. [Write] has the one exception.
//
// Events only record. The driver follows each of them, and the deadline, with a [Look], which decides.
package heal

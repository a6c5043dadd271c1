// Package timeline describes a run as spans of time, for reports and pictures. A [Recorder] collects
// the state changes of a simulated run that are not in its journal.
package timeline

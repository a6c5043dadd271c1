// Package sharedfault finds the tracked checks that leave a VIP without an owner when they fail on all
// directors at once, and says which edit prevents that.
//
// The findings are notes, not warnings: most keepalived files have such a check, and --strict accepts them.
package sharedfault

package localstore

import (
	"testing"
	"testing/synctest"
)

// TestRecoverIsTakenBack checks that a recovery is withdrawn if the store does not close in time,
// so that it does not block the next attempt.
func TestRecoverIsTakenBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mgr := &Manager{}
		a := &recovery{done: make(chan struct{})}
		mgr.recovery = a
		if mgr.awaitRecovery(a) || mgr.recovery != nil {
			t.Error("the recovery is still pending")
		}
	})
}

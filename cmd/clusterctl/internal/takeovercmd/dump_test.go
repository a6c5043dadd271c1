package takeovercmd

import (
	"context"
	"testing"
	"time"
)

func TestLostDumpIsRequestedAgain(t *testing.T) {
	for lost := range 3 {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		asked := 0
		list, err := awaitDump(ctx, time.Millisecond, func() error { asked++; return nil }, func() []*instance {
			if asked <= lost {
				return nil
			}
			return []*instance{{}}
		})
		if cancel(); err != nil || len(list) != 1 || asked != lost+1 {
			t.Errorf("%d lost requests: %d instances after %d requests, %v", lost, len(list), asked, err)
		}
	}
}

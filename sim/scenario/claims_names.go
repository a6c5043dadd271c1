package scenario

import (
	"fmt"
	"slices"
	"strings"

	director "quorate/node"
	"quorate/vrrp"
)

// A misspelled name never occurs, so a claim with count=0 would always hold. These arguments therefore
// accept only names that exist.

func eventName(to *string) value {
	return parsed("vrrp.master", to, func(s string) (string, error) {
		if !slices.Contains(director.EventKinds(), director.EventKind(s)) {
			return "", fmt.Errorf("%q: no such event; docs/reference/events.md lists them", s)
		}
		return s, nil
	})
}

func notifyName(to *string) value {
	return listed("MASTER", to, []string{"MASTER", "BACKUP", "FAULT", "STOP", "DELETED", "MASTER_RX_LOWER_PRI",
		"MASTER_PRIORITY", "BACKUP_PRIORITY", "UP", "DOWN"})
}

func rejectName(to *string) value { return listed("auth", to, spelled(vrrp.RejectReasons())) }

// reasonName accepts the reasons of transitions and of rejected adverts, since events have both.
func reasonName(to *string) value {
	return listed("R", to, append(spelled(vrrp.Reasons()), spelled(vrrp.RejectReasons())...))
}

func listed(show string, to *string, known []string) value {
	return parsed(show, to, func(s string) (string, error) {
		if !slices.Contains(known, s) {
			return "", fmt.Errorf("%q: expected one of %s", s, strings.Join(known, ", "))
		}
		return s, nil
	})
}

func spelled[T fmt.Stringer](list []T) []string {
	out := make([]string, len(list))
	for k, v := range list {
		out[k] = v.String()
	}
	return out
}

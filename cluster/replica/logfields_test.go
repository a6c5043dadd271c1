package replica

import (
	"strings"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
)

func TestRefusalLogsNextAndTodo(t *testing.T) {
	for remedy, why := range map[string]*refusal{
		"restart it": lie("malformed").todo("restart it"),
		"run clusterctl status to see what to do": lie("malformed"),
	} {
		l, liar := hostileLab(t)
		l.m[liar.lead-1].refuse(&raftpb.Message{From: new(liar.id)}, why)
		l.rest(liar.lead)
		if want := " next " + remedy + " todo " + remedy; !strings.Contains(l.said.String(), want) {
			t.Errorf("no %q in:\n%s", want, &l.said)
		}
	}
}

package balancer

import (
	"fmt"
	"strings"

	"al.essio.dev/pkg/shellescape"

	"quorate/node/internal/event"
)

// restless is the condition that members change their results again and again. Those of a clusterd
// do so only if they were held up and come all at once.
func (s *Services) restless() []event.Condition {
	var who []string
	c := event.Condition{Kind: event.EventCheckRestless}
	for _, x := range s.sharing.hasty {
		if x.times >= hastyTimes && s.now-x.last <= hastyKeep {
			if len(who) == 0 {
				c.SinceAt = x.since
			}
			who = append(who, x.member)
		}
	}
	if len(who) == 0 {
		return nil
	}
	c.Text = fmt.Sprintf(
		"check results from %s change more often than the checks run; most of the changes are ignored",
		strings.Join(who, ", "))
	c.Todo = fmt.Sprintf("the usual cause is high load or a flapping link. On %s, run \"top\" and "+
		"\"journalctl -u clusterd\". If you find neither cause, the host may be compromised; remove it "+
		"with clusterctl member remove %s",
		who[0], shellescape.Quote(who[0]))
	return []event.Condition{c}
}

// cutOff is the condition that this director does not reach servers which others reach.
func (s *Services) cutOff() []event.Condition {
	h := &s.sharing
	if !h.on || h.lost == 0 {
		return nil
	}
	c := event.Condition{Kind: event.EventCheckOverruled, Reported: true, SinceAt: h.since}
	for _, k := range h.list {
		if k.shared.lost {
			c.Text = fmt.Sprintf("real servers fail their checks on this director but stay in service "+
				"because other directors reach them (%d in total), for example %s %s%s",
				h.lost, k.service.servers[k.server].name(), k.shared.detail, k.shared.behind(h.members.Self))
			addr := k.service.servers[k.server].cfg.Addr.V
			c.Todo = fmt.Sprintf("check the route with ip route get %[1]v; if it is correct, run "+
				"clusterctl probe %[1]v on the directors that report the server up", addr)
			break
		}
	}
	return []event.Condition{c}
}

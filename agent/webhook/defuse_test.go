package webhook

import (
	"fmt"
	"strings"
	"testing"

	"quorate/agent/alert"
	"quorate/config"
)

func TestChatsMentionNobody(t *testing.T) {
	for _, kind := range []string{"slack", "teams", "dingtalk", "wecom", "feishu"} {
		body := func(text string) string {
			m := alert.Message{Alerts: []alert.Alert{{Kind: alert.Server, What: text}}}
			return fmt.Sprint(requests(config.Webhook{Kind: kind}, m)[0].body)
		}
		for text, active := range map[string]string{
			"@all": "@all", "@ALL": "@ALL", "a @Channel": "@Channel", "a.@hErE": "@hErE", "_@all": "@all", "a@@all": "@all",
			"@oncall": "@oncall", "@_all": "@_all", "@所有人": "@所有人", "<!here>": "<!", "<@U1>": "<@",
			`<AT user_id="all">`: "<AT", "[a](b)": "](",
		} {
			if got := body(text); strings.Contains(got, active) {
				t.Errorf("%s gets %q as %s", kind, text, got)
			}
		}
		if got := body("mail to ops@example.com"); !strings.Contains(got, "ops@example.com") {
			t.Errorf("%s gets a broken address: %s", kind, got)
		}
	}
}

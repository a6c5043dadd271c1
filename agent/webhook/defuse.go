package webhook

import (
	"strings"
	"unicode"
	"unicode/utf8"
)

// Alerts quote real servers and scripts. In a chat, their text must not mention anybody, or become a
// link that hides its target: @name, <@name>, <!channel>, <at>, <a>, [text](url).
var (
	markup      = strings.NewReplacer("](", "] (", "<", "< ")
	slackMarkup = strings.NewReplacer("](", "] (", "&", "&amp;", "<", "&lt;", ">", "&gt;")
)

func defuse(text string) string { return markup.Replace(splitMentions(text)) }

// defuseSlack also serves Mattermost and Rocket.Chat, which take Slack's format.
func defuseSlack(text string) string { return slackMarkup.Replace(splitMentions(text)) }

// splitMentions puts a space after each @ that begins a word. Addresses such as root@d1 stay whole.
func splitMentions(text string) string {
	var out strings.Builder
	for k := range len(text) {
		out.WriteByte(text[k])
		if text[k] == '@' && (k == 0 || !isAlphanumeric(text[k-1])) {
			out.WriteByte(' ')
		}
	}
	return out.String()
}

func isAlphanumeric(c byte) bool {
	return c < utf8.RuneSelf && (unicode.IsLetter(rune(c)) || unicode.IsDigit(rune(c)))
}

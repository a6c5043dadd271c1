package daemon

import (
	"strings"
	"testing"
)

func TestFromGetopt(t *testing.T) {
	for line, want := range map[string]string{
		"-nlf /a -D":                    "--dont-fork --log-console --use-file=/a --log-detail|",
		"--dont-f stray --use=/a -i d1": "--dont-fork --use-file=/a --config-id=d1|",
		"-t/tmp/out -f/a":               "--config-test --use-file=/a|/tmp/out",
		"--config-test=/tmp/out -t":     "--config-test --config-test|/tmp/out",
		"-g/tmp/log --flush-log-file":   "--keepalived-log-file=/tmp/log --flush-log-file|",
		"--log-file -n --ignore-sigint": "--dont-fork --ignore-sigint|",
		"--log-file /a --worker=vrrp":   "--log-file=/a --worker=vrrp|",
		"--dont -n -- -l":               "--dont --dont-fork|",
		"-nZ -f":                        "--dont-fork -Z --use-file|",
		"-f -n --u /a":                  "--use-file=-n --u|",
	} {
		args, output := fromGetopt(strings.Fields(line), Command().Flags())
		if got := strings.Join(args, " ") + "|" + output; got != want {
			t.Errorf("%s: got %s, want %s", line, got, want)
		}
	}
}

func FuzzFromGetopt(f *testing.F) {
	f.Add("-nlf /a --dont-f -t/x -- -\xff")
	flags := Command().Flags()
	f.Fuzz(func(_ *testing.T, line string) { fromGetopt(strings.Split(line, " "), flags) })
}

package config

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// checkAsScript returns a shell script that passes when the built-in check of a vrrp_script does. If there is none,
// obstacle names the setting that prevents it.
func checkAsScript(sc *Script) (text, obstacle string) {
	k := sc.Check
	switch {
	case k.BindTo.Set || k.Bind != nil:
		return "", "a source address, interface or mark"
	case k.Proxy.V != "":
		return "", "proxy_protocol"
	case k.Password.V != "" || len(k.Headers) > 0:
		return "", "a password or http_header"
	}
	socket := fmt.Sprintf("/dev/tcp/%s/%d", k.ConnectIP.V, k.ConnectPort.V)
	limit := fmt.Sprint(k.ConnectTimeout.V.Seconds())
	var body string
	switch k.Kind {
	case "TCP_CHECK":
		body = "exec timeout " + limit + " bash -c " + shellWord("exec 3<>"+socket) + "\n"
	case "PING_CHECK":
		body = fmt.Sprintf("exec ping -q -c 1 -W %d %s >/dev/null\n", wholeSeconds(k.ConnectTimeout.V), k.ConnectIP.V)
	case "REDIS_CHECK":
		ask := `printf "PING\r\n" >&3 && head -n 1 <&3 | grep -q "^+PONG"`
		if k.Primary {
			ask = `printf "ROLE\r\n" >&3 && head -n 3 <&3 | grep -q "^master"`
		}
		body = "exec timeout " + limit + " bash -c " + shellWord("exec 3<>"+socket+" && "+ask) + "\n"
	case "HTTP_GET", "SSL_GET":
		if body, obstacle = httpAsScript(k, limit); obstacle != "" {
			return "", obstacle
		}
	default:
		return "", "this protocol"
	}
	return "#!/bin/sh\n# The " + k.Kind + " of a vrrp_script, translated for keepalived by quorate.\n" + body, ""
}

func httpAsScript(k *Check, limit string) (body, obstacle string) {
	scheme := "http"
	if k.Kind == "SSL_GET" {
		if scheme = "https"; k.HTTP.TLS != nil || k.HTTP.SNI.V || k.HTTP.SNIName.Set {
			return "", "an SSL block or SNI"
		}
	}
	for _, u := range k.HTTP.URLs {
		if u.Digest.Set || u.Regex.Set || !strings.HasPrefix(u.Path.V, "/") {
			return "", "a digest, a regex or a path without a leading /"
		}
		request := "curl -q --silent --insecure --globoff --path-as-is --noproxy '*' --max-time " + limit +
			" --output /dev/null --write-out '%{http_code}'"
		if host := cmp.Or(u.VirtualHost.V, k.HTTP.VirtualHost.V); host != "" {
			request += " --header " + shellWord("Host: "+host)
		}
		codes := slices.Clone(u.Codes)
		if len(codes) == 0 {
			codes = [][2]int{{200, 299}}
		}
		var tests []string
		for _, c := range codes {
			tests = append(tests, fmt.Sprintf(`{ [ "$code" -ge %d ] && [ "$code" -le %d ]; }`, c[0], c[1]))
		}
		body += fmt.Sprintf("code=$(%s \\\n\t%s) || exit 1\n%s || exit 1\n", request,
			shellWord(scheme+"://"+k.Target().String()+u.Path.V), strings.Join(tests, " || "))
	}
	return body, ""
}

func shellWord(s string) string { return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'" }

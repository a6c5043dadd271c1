package loop

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"quorate/checker/probe"
	"quorate/config"
	"quorate/internal/harness/testenv/certtest"
	"quorate/node"
	"quorate/node/host/hosttest"
)

type noConditions struct{ Handler }

func (noConditions) Conditions(time.Duration) []node.Condition { return nil }

func TestClientCertificateExpiry(t *testing.T) {
	file := filepath.Join(t.TempDir(), "client.pem")
	install := func(daysLeft int) {
		cert := certtest.Issue(t, "lb", nil, time.Now().AddDate(-1, 0, 0), time.Now().AddDate(0, 0, daysLeft))
		hosttest.Must(t, os.WriteFile(file, certtest.PEM(t, cert), 0o600))
	}
	l := &Loop{handler: noConditions{}}
	check := func(auth tls.ClientAuthType) []node.Condition {
		s := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
		s.TLS = &tls.Config{ClientAuth: auth}
		s.StartTLS()
		defer s.Close()
		cfg, ds := config.Parse("k", config.Files{"k": fmt.Sprintf(`SSL {
 certificate %[1]s
 key %[1]s
}
virtual_server 192.0.2.1 443 {
 protocol TCP
 real_server %s {
  SSL_GET {
   url {
    path /
   }
  }
 }
}
`, file, strings.Replace(s.Listener.Addr().String(), ":", " ", 1))}, config.Options{})
		if ds.HasErrors() {
			t.Fatal(ds)
		}
		if r := probe.Run(t.Context(), probe.Host{}, cfg.VirtualServers[0].RealServers[0].Checks[0]); !r.OK {
			t.Fatalf("%+v", r)
		}
		l.current = cfg
		return l.conditions()
	}
	install(-1)
	if got := check(tls.NoClientCert); len(got) != 0 {
		t.Errorf("no server requests the certificate: %+v", got)
	}
	if got := check(tls.RequestClientCert); len(got) != 1 || !got[0].Expired || !strings.Contains(got[0].Todo, file) {
		t.Errorf("expired: %+v", got)
	}
	install(29)
	if got := check(tls.RequestClientCert); len(got) != 1 || got[0].Expired {
		t.Errorf("29 days left: %+v", got)
	}
	if l.current = (&config.Config{}); len(l.conditions()) != 0 {
		t.Errorf("the check was removed: %+v", l.conditions())
	}
	install(31)
	if got := check(tls.RequestClientCert); len(got) != 0 {
		t.Errorf("renewed: %+v", got)
	}
}

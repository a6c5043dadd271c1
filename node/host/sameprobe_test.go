package host

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
	"quorate/ipvs/ipvstest"
	"quorate/node/host/hosttest"
	"quorate/node/host/internal/workertest"
)

// One probe answers the same check of several services, and each of them acts on it. So it is for
// plain checks, which are carried out in batches, and for others.
func TestCheckerAsksOnce(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	const services, every = 5, 100 * time.Millisecond
	var mu sync.Mutex
	asked := map[string]int{}
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		asked[r.URL.Path]++
		_, _ = io.WriteString(w, "well")
	}))
	defer web.Close()
	host, port, _ := strings.Cut(web.Listener.Addr().String(), ":")
	var conf strings.Builder
	for n := range services {
		_, _ = fmt.Fprintf(&conf, `virtual_server 10.0.0.%d 80 {
    delay_loop %v
    lb_algo rr
    lb_kind NAT
    protocol TCP
    real_server %s %s {
        HTTP_GET {
            retry 0
            url {
                path /plain
            }
        }
        HTTP_GET {
            retry 0
            url {
                path /read
                regex well
            }
        }
    }
}
`, 100+n, every.Seconds(), host, port)
	}
	table := &workertest.Table{Memory: ipvstest.New(nil)}
	began := time.Now()
	p, _ := runTestChecker(t, table, conf.String())
	enough := func() bool {
		mu.Lock()
		defer mu.Unlock()
		return asked["/plain"] >= 20 && asked["/read"] >= 20
	}
	hosttest.Eventually(t, 30*time.Second, enough, func() string { return fmt.Sprint(asked) + p.log.String() })
	rounds := int(time.Since(began)/every) + 1
	mu.Lock()
	for path, n := range asked {
		if n > rounds {
			t.Errorf("%s was asked for %d times in %d rounds", path, n, rounds)
		}
	}
	mu.Unlock()
	web.Close()
	hosttest.Eventually(t, 15*time.Second, func() bool { return !strings.Contains(table.Text(), host) },
		func() string { return table.Text() + p.log.String() })
	if n := strings.Count(table.Text(), "\n"); n != services {
		t.Errorf("%d services are left:\n%s", n, table.Text())
	}
}

package stored

import (
	"fmt"
	"testing"

	"quorate/agent/identity"
	"quorate/node/host/generations"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// is compares values with their expected text, in which spaces separate them.
func is(t *testing.T, what, want string, values ...any) {
	t.Helper()
	if got := fmt.Sprintln(values...); got != want+"\n" {
		t.Errorf("%s:\n got %swant %s", what, got, want)
	}
}

func TestReleasedRemoval(t *testing.T) {
	Each(t, func(t *testing.T, a Archive) {
		r, err := identity.LoadRemoval(a.Path("d3"))
		must(t, err)
		Whole(t, a.Read(t, "d3/removed.json"), r)
	})
}

// A director boots from these files when there is no quorum.
func TestReleasedSavedConfiguration(t *testing.T) {
	Each(t, func(t *testing.T, a Archive) {
		dir := generations.Dir{Path: a.Path("d1/generations")}
		g, err := dir.Active()
		must(t, err)
		checkGeneration(t, a, g, 3)
		servers, err := dir.Orders()
		must(t, err)
		Whole(t, a.Read(t, "d1/generations/orders.json"), servers)
		vips, err := dir.VIPOrders()
		must(t, err)
		Whole(t, a.Read(t, "d1/generations/vip-orders.json"), vips)
		neighbours, err := dir.Neighbours()
		must(t, err)
		Whole(t, a.Read(t, "d1/generations/neighbours.json"), neighbours)
		keys, err := dir.AdvertKeys()
		must(t, err)
		Whole(t, a.Read(t, "d1/generations/advert-keys.json"), []any{keys})
	})
}

func TestReleasedLocalConfig(t *testing.T) {
	EachSchema6(t, func(t *testing.T, a Archive) {
		dir := generations.Dir{Path: a.Path("d1/generations")}
		c, err := dir.LocalConfig()
		must(t, err)
		Whole(t, a.Read(t, "d1/generations/local-config.json"), []any{c})
		is(t, "origin", "3 /run/lab/4.conf new weights", c.Base.Number, c.Path, c.Content.Message)
		g, err := dir.Running()
		must(t, err)
		is(t, "running file", string(a.Read(t, "4.conf")), g.Files[g.Main])
	})
}

func TestReleasedLocalOverrides(t *testing.T) {
	EachSchema6(t, func(t *testing.T, a Archive) {
		load := func(name string) generations.LocalOverrides {
			l, err := (&generations.Dir{Path: a.Path(name + "/generations")}).LocalOverrides()
			must(t, err)
			if Whole(t, a.Read(t, name+"/generations/local-overrides.json"), []any{l}); t.Failed() {
				t.FailNow()
			}
			return l
		}
		d1 := load("d1")
		s := d1.Servers[0]
		is(t, "rs maint", "192.0.2.81:80 maint disk failure true", s.Server, s.Mode, s.Why, s.Local)
		is(t, "masked weight", "5", *d1.Masked[0].Weight)
		is(t, "drain", "d1 bad memory true", d1.Drain.Node, d1.Drain.Why, d1.Drain.Local)

		shared, err := (&generations.Dir{Path: a.Path("d2/generations")}).VIPOrders()
		must(t, err)
		is(t, "drains without and with d2's undrain", "1 0", len(shared), len(load("d2").VIPOrders(shared)))

		dropped := load("dropped").VIPOrders(nil)[0]
		is(t, "dropped", "d2 true", dropped.Node, dropped.Dropped)
	})
}

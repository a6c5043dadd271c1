package keepalived

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"quorate/config"
	"quorate/node"
	"quorate/node/host/clock"
)

// dataFile writes keepalived.data. Its readers depend on the indentation: one space for an object, three for
// its values and five for the items of a list.
type dataFile struct {
	out *strings.Builder
	Snapshot
}

func (f dataFile) section(name string)      { fmt.Fprintf(f.out, "------< %s >------\n", name) }
func (f dataFile) object(kind, name string) { fmt.Fprintf(f.out, " %s = %s\n", kind, name) }

// line writes a value. A line break in it would end the object for a reader.
func (f dataFile) line(format string, args ...any) {
	fmt.Fprintf(f.out, "   %s\n", strings.ReplaceAll(fmt.Sprintf(format, args...), "\n", " "))
}

func (f dataFile) list(title string, items []string) {
	if len(items) > 0 {
		f.line("%s", title)
	}
	for _, item := range items {
		f.line("  %s", item)
	}
}

func either(b bool, yes, no string) string {
	if b {
		return yes
	}
	return no
}

func seconds(d time.Duration) int { return int(d / time.Second) }

// scriptTime has three decimals, unless it is a whole number of seconds.
func scriptTime(d time.Duration) string {
	return strings.TrimSuffix(fmt.Sprintf("%.3f", d.Seconds()), ".000")
}

// wantState is the state that an instance is heading for, which is never INIT or FAULT.
func wantState(d node.Detail) string { return either(d.Status.State == "MASTER", "MASTER", "BACKUP") }

func (s Snapshot) writeData(b *strings.Builder) {
	f := dataFile{b, s}
	if s.Config == nil {
		f.Config = &config.Config{}
	} else {
		f.section("Global definitions")
		f.object("Network namespace", cmp.Or(s.Config.Global.NetNamespace.V, "(default)"))
		f.object("Router ID", s.Config.Global.RouterID.V)
	}
	f.section("VRRP Topology")
	for _, d := range s.Instances {
		f.instance(d)
	}
	f.groups()
	f.scripts()
	f.files()
}

func (f dataFile) instance(d node.Detail) {
	c, o := d.Config, dataOf(d, f.readers)
	f.object("VRRP Instance", o.Name)
	f.line("VRRP Version = %d", o.Version)
	if d.Group != "" {
		f.line("Sync group = %s", d.Group)
	}
	f.line("State = %s", d.Status.State)
	if d.Status.Master.IsValid() {
		f.line("Master router = %s", d.Status.Master)
	}
	if d.MasterPriority > 0 || d.Status.State == "BACKUP" {
		f.line("Master priority = %d", d.MasterPriority)
	}
	if o.Version == 3 {
		f.line("Master advert int = %.2f sec", d.MasterInterval.Seconds())
	}
	f.line("Wantstate = %s", wantState(d))
	f.line("Reason = %s", strings.TrimSpace(d.Status.Reason+" "+d.Status.Detail))
	for _, fault := range d.Faults {
		f.line("Fault = %s: %s", fault.Reason, fault.Detail)
	}
	f.line("Last transition = %.6f (%s)", o.LastTransition,
		clock.Wall(d.Changed).Format("Mon Jan _2 15:04:05.000000 2006"))
	f.line("Master down timer = %d usecs", d.MasterDown.Microseconds())
	f.device(d)
	if d.Status.Source.IsValid() {
		f.line("Using src_ip = %s", d.Status.Source)
	}
	f.line("Gratuitous ARP delay = %d", seconds(c.GARPMasterDelay.V))
	f.line("Gratuitous ARP repeat = %d", o.GARPRepeat)
	f.line("Gratuitous ARP refresh = %d", seconds(c.GARPMasterRefresh.V))
	f.line("Gratuitous ARP refresh repeat = %d", o.GARPRefreshRepeat)
	f.line("Gratuitous ARP lower priority delay = %d", seconds(c.GARPLowerPrioDelay.V))
	f.line("Gratuitous ARP lower priority repeat = %d", o.GARPLowerRepeat)
	f.line("Down timer adverts = %d", cmp.Or(c.DownTimerAdverts.V, 3))
	f.line("Send advert after receive lower priority advert = %t", !c.LowerPrioNoAdvert.V)
	f.line("Send advert after receive higher priority advert = %t", c.HigherPrioSendAdvert.V)
	f.line("Virtual Router ID = %d", o.VRID)
	f.line("Priority = %d", o.BasePriority)
	f.line("Effective priority = %d", o.EffectivePriority)
	if o.Version == 3 {
		f.line("Advert interval = %d milli-sec", c.AdvertInt.V.Milliseconds())
	} else {
		f.line("Advert interval = %g sec", o.AdverInt)
	}
	f.line("Accept = %s", either(c.Accept.V, "enabled", "disabled"))
	f.line("Preempt = %s", either(o.NoPreempt, "disabled", "enabled"))
	if o.PreemptDelay > 0 {
		f.line("Preempt delay = %g secs", o.PreemptDelay)
	}
	f.line("Promote_secondaries = %s", either(o.PromoteSecondaries, "enabled", "disabled"))
	if o.Version == 2 {
		f.line("Authentication type = %s", []string{"none", "SIMPLE_PASSWORD", "IPSEC_AH"}[max(o.AuthType, 0)])
	}
	f.signing(c.AuthHMAC)
	f.list(fmt.Sprintf("Virtual IP (%d):", len(o.VIPs)), o.VIPs)
	f.list("Virtual IP Excluded :", o.EVIPs)
	var peers, interfaces []string
	for _, p := range c.UnicastPeers {
		peers = append(peers, fmt.Sprintf("%s min_ttl %d max_ttl %d", p.Addr, p.MinTTL.V,
			cmp.Or(p.MaxTTL.V, 255)))
	}
	f.list("Unicast Peer :", peers)
	f.list("Virtual Routes :", o.VRoutes)
	f.list("Virtual Rules :", o.VRules)
	for _, name := range o.TrackIfaces {
		interfaces = append(interfaces, name+" weight 0")
	}
	f.list("Tracked interfaces :", append(interfaces, tracked(c.WeightedIfaces, " ", nil)...))
	f.list("Tracked scripts :", tracked(c.TrackScripts, " ", f.scriptWeights()))
	f.list("Tracked files :", tracked(c.TrackFiles, ", ", f.fileWeights()))
	f.line("Using smtp notification = %s", either(o.SMTPAlert, "yes", "no"))
	for _, s := range [][2]string{{"Backup", o.ScriptBackup}, {"Master", o.ScriptMaster},
		{"Fault", o.ScriptFault}, {"Stop", o.ScriptStop}, {"Generic", o.Script}} {
		if s[1] != "" {
			f.line("%s state transition script = %s", s[0], s[1])
		}
	}
	f.line("Notify priority changes = %t", c.NotifyPriority.V)
}

// signing describes an auth_hmac block, without its keys. h may be nil.
func (f dataFile) signing(h *config.AuthHMAC) {
	if h == nil {
		return
	}
	f.line("Authentication extension = HMAC-SHA256-128")
	if !h.Cluster { // the keys of sign_adverts are not in the configuration
		f.line("  Keys = %d, active key id = %d", len(h.Keys), h.ActiveKey.V)
	}
	f.line("  Mode = %s", cmp.Or(h.Mode.V, "enforce"))
	f.line("  Anti replay = %s", either(h.TimeWindow.V == 0, "monotonic",
		fmt.Sprintf("time, window = %d sec", seconds(h.TimeWindow.V))))
}

// device describes an instance's interface. An exporter uses the whole value of Interface as a label.
func (f dataFile) device(d node.Detail) {
	c := d.Config
	if d.VMAC == "" {
		f.line("Interface = %s", c.Interface.V)
		return
	}
	kind := "ipvlan"
	if c.UseVMAC == nil || c.UseVMAC.IPVLAN == "" {
		kind = "vmac"
		f.line("Use VMAC, i/f name %s, is_up = true, xmit_base = %t", d.VMAC, c.VMACXmitBase.V)
	}
	f.line("Interface = %s, %s on %s%s", d.VMAC, kind, c.Interface.V, either(c.VMACXmitBase.V, ", xmit base i/f", ""))
}

func (f dataFile) scriptWeights() map[string]defaults {
	all := map[string]defaults{}
	for _, s := range f.Config.Scripts {
		all[s.Name] = defaults{s.Weight.V, s.Reverse}
	}
	return all
}

func (f dataFile) fileWeights() map[string]defaults {
	all := map[string]defaults{}
	for _, t := range f.Config.TrackFiles {
		all[t.Name] = defaults{t.Weight.V, t.Reverse}
	}
	return all
}

func (d defaults) String() string { return fmt.Sprint(d.weight) + either(d.reverse, " reverse", "") }

// tracked lists an instance's track lines with the weights that apply.
func tracked(lines []config.Track, separator string, of map[string]defaults) (out []string) {
	for _, l := range lines {
		out = append(out, fmt.Sprintf("%s%sweight %v", l.Name, separator, of[l.Name].with(l)))
	}
	return out
}

// tracking lists the instances that track something.
func (f dataFile) tracking(name string, d defaults, lines func(*config.Instance) []config.Track) {
	var out []string
	for _, i := range f.Instances {
		for _, l := range lines(i.Config) {
			if l.Name == name {
				out = append(out, fmt.Sprintf("%s, weight %v", i.Config.Name, d.with(l)))
			}
		}
	}
	f.list("Tracking instances :", out)
}

func (f dataFile) groups() {
	if len(f.Config.SyncGroups) > 0 {
		f.section("VRRP Sync groups")
	}
	for _, g := range f.Config.SyncGroups {
		state, members := "INIT", []string(nil)
		for _, d := range f.Instances {
			if d.Group == g.Name {
				state, members = d.Status.State, append(members, d.Config.Name)
			}
		}
		f.object("VRRP Sync Group", g.Name+", "+state)
		f.list("VRRP member instances :", members)
		f.line("Using smtp notification = %s", either(g.SMTPAlert.V, "yes", "no"))
	}
}

// tracker returns the state of a tracker. As in keepalived, one that nothing tracks has none and is left out.
func (s Snapshot) tracker(kind, name string) (node.TrackerStatus, bool) {
	k := slices.IndexFunc(s.Trackers, func(t node.TrackerStatus) bool { return t.Kind == kind && t.Name == name })
	if k < 0 {
		return node.TrackerStatus{}, false
	}
	return s.Trackers[k], true
}

func (f dataFile) scripts() {
	heading := sync.OnceFunc(func() { f.section("VRRP Scripts") })
	for _, s := range f.Config.Scripts {
		is, ok := f.tracker("script", s.Name)
		if !ok {
			continue
		}
		heading()
		weight := defaults{s.Weight.V, s.Reverse}
		f.object("VRRP Script", s.Name)
		f.line("Command = %s", f.readers.scriptCommand(s))
		f.line("Interval = %s sec", scriptTime(cmp.Or(s.Interval.V, time.Second)))
		f.line("Timeout = %s sec", either(s.Timeout.Set, scriptTime(s.Timeout.V), "0"))
		f.line("Weight = %v", weight)
		f.line("Rise = %d", max(s.Rise.V, 1))
		f.line("Fall = %d", max(s.Fall.V, 1))
		f.line("Status = %s", either(is.Health == "good", "GOOD", "BAD"))
		f.tracking(s.Name, weight, func(i *config.Instance) []config.Track { return i.TrackScripts })
		f.line("State = idle") // the machine knows only results, not whether a run is under way
	}
}

func (f dataFile) files() {
	heading := sync.OnceFunc(func() { f.section("VRRP Track files") })
	for _, t := range f.Config.TrackFiles {
		is, ok := f.tracker("file", t.Name)
		if !ok {
			continue
		}
		heading()
		weight := defaults{t.Weight.V, t.Reverse}
		f.object("Track file", t.Name)
		f.line("File = %s", t.File.V)
		f.line("Status = %d", is.Value)
		f.line("Weight = %v", weight)
		f.tracking(t.Name, weight, func(i *config.Instance) []config.Track { return i.TrackFiles })
	}
}

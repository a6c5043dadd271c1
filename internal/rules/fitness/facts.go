package fitness

import (
	"cmp"
	"net/netip"
	"slices"
)

// Facts are what a director knows of its own ability to serve an instance and its sync group.
type Facts struct {
	// Check is a script, process or tracked service that fails.
	Check string `json:"check,omitempty"`
	// Trackers are all that lower the priority, including those that only express a preference.
	Trackers Names `json:"trackers,omitzero"`
	// Host are the checks of doctor that find client traffic lost on this host, NoIPVS, and see OfLink.
	Host Names `json:"host,omitzero"`
	// Suspect is a finding that is about to enter Host. It counts for nothing, but lets a backup test itself in time.
	Suspect string `json:"suspect,omitempty"`
	// Services are the virtual servers that have no real server here, or too few for their quorum.
	Services Names `json:"services,omitzero"`
	// Ports are those of vip_probe lines on which no program listens here.
	Ports Names `json:"ports,omitzero"`
	// Scripts are the programs of the configuration that are missing here, or that the script policy forbids.
	Scripts Names `json:"scripts,omitzero"`
	// Servers are the real servers that fail their checks here.
	Servers Names `json:"servers,omitzero"`
	Sync    Sync  `json:"sync,omitempty"`
}

// NoIPVS in Facts.Host says that the kernel cannot balance.
const NoIPVS = "ipvs"

// Sync says whether the kernel has the other directors' connections.
type Sync string

// Values of Sync.
const (
	SyncOff     Sync = ""          // this director syncs no connections
	Confirmed   Sync = "confirmed" // an owner's marker has arrived behind its connections
	Unconfirmed Sync = "unconfirmed"
	// Incomplete says that connections are missing even after a repair, but none of this instance.
	Incomplete Sync = "incomplete"
	Missing    Sync = "missing" // connections of this instance are missing even after a repair
)

// Add merges the facts of another instance of the sync group.
func (f *Facts) Add(o Facts) {
	f.Host.Merge(o.Host)
	f.Suspect = cmp.Or(f.Suspect, o.Suspect)
	f.Services.Merge(o.Services)
	f.Ports.Merge(o.Ports)
	f.Scripts.Merge(o.Scripts)
	f.Servers.Merge(o.Servers)
}

// MaxNames bounds Names.List, so that the size of a status does not depend on the size of an outage.
const MaxNames = 6

// Names is a set, of which only the first names are listed.
type Names struct {
	List []string `json:"list,omitempty"` // sorted
	More int      `json:"more,omitempty"` // a name that is added twice may be counted twice
}

// Len returns the size of the set.
func (n Names) Len() int { return len(n.List) + n.More }

// Add adds names. It never changes a list that a copy of n shares.
func (n *Names) Add(names ...string) {
	for _, name := range names {
		at, found := slices.BinarySearch(n.List, name)
		if found {
			continue
		}
		if at < MaxNames {
			n.List = slices.Insert(slices.Clip(n.List), at, name)
		}
		if at >= MaxNames || len(n.List) > MaxNames {
			n.List, n.More = n.List[:MaxNames], n.More+1
		}
	}
}

// Merge adds the names of another set.
func (n *Names) Merge(o Names) {
	n.Add(o.List...)
	n.More += o.More
}

// beyond returns a name that n has and o lacks. The name is empty if it is among those that are only counted.
func (n Names) beyond(o Names) (name string, found bool) {
	for _, name := range n.List {
		unlisted := o.More > 0 && len(o.List) > 0 && name > o.List[len(o.List)-1]
		if !unlisted && !slices.Contains(o.List, name) {
			return name, true
		}
	}
	return "", n.Len() > o.Len()
}

// Report is what the other workers tell the elector.
type Report struct {
	// Instances has the impaired ones. The facts under Every apply to all.
	Instances map[string]Facts `json:"instances,omitempty"`
	// Lacking are the VIPs whose connections the kernel lacks even after a repair. The zero address stands for any.
	Lacking []netip.Addr `json:"lacking,omitempty"`
}

// Every is the key in Report.Instances of faults that cannot be traced to an instance.
const Every = ""

// maxInstances bounds Report.Instances, so that a Report fits into one message between workers.
const maxInstances = 32

// Update changes the facts of an instance. Those of too many instances are collected under Every.
func (r *Report) Update(instance string, change func(*Facts)) {
	if _, listed := r.Instances[instance]; !listed && len(r.Instances) >= maxInstances {
		instance = Every
	}
	if r.Instances == nil {
		r.Instances = map[string]Facts{}
	}
	f := r.Instances[instance]
	change(&f)
	r.Instances[instance] = f
}

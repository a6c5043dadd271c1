package event

// Unsynced tells the elector, by instance, why its VIPs may have connections on this host that connection sync does
// not carry. It replaces the previous one.
type Unsynced struct{ Why map[string]string }

func (Unsynced) event() {}

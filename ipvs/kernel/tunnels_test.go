package kernel

import "testing"

// Each kernel lists the attributes that it knows, even with the value 0.
func TestListsTunnelOptions(t *testing.T) {
	plain := func() []byte { return attr32(nil, destWeight, 1) }
	for name, c := range map[string]struct {
		listed           []byte
		types, checksums bool
	}{
		"4.19": {plain(), false, false},
		"5.2":  {attr(plain(), destTunType, 0), true, false},
		"5.3":  {attr16(attr(plain(), destTunType, 0), destTunFlags, 0), true, true},
	} {
		if types, checksums := listsTunnelOptions(c.listed); types != c.types || checksums != c.checksums {
			t.Errorf("Linux %s: types %t, checksums %t", name, types, checksums)
		}
	}
}

package ipvstable

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"quorate/ipvs"
	"quorate/node"
	"quorate/node/host/internal/checkpoint"
	"quorate/node/host/netns"
	"quorate/node/host/supervisor"
)

// tuning implements node.TuneIPVS. It saves the previous values to disk, so that a later worker can
// restore them.
type tuning struct {
	log  *slog.Logger
	path string                   // empty: nothing is saved
	in   func(func() error) error // runs a function in the IPVS namespace
	root string                   // /proc/sys, except in tests
	kept tunedFile
	must []node.Sysctl // see enforce

	hasSibling func() bool    // see Config
	theirs     []sysctlBefore // see inherit
}

const tunedName = "ipvs-settings.json" // in the run directory

// tunedFile holds the previous values.
type tunedFile struct {
	Boot     string         `json:"boot"`
	Timeouts *ipvs.Timeouts `json:"timeouts,omitempty"`
	Set      ipvs.Timeouts  `json:"set,omitzero"` // the values that replaced them
	Sysctls  []sysctlBefore `json:"sysctls,omitempty"`

	PausedExpiry string `json:"paused_expiry,omitempty"` // expire_nodest_conn before pauseExpiry
}

type sysctlBefore struct{ Name, Before, Set string }

func newTuning(log *slog.Logger, runDir, namespace string) *tuning {
	t := &tuning{log: log, root: "/proc/sys", in: func(f func() error) error {
		return netns.Do(namespace, f)
	}}
	if runDir != "" {
		t.path = filepath.Join(runDir, tunedName)
		if err := checkpoint.ReadJSON(t.path, &t.kept); err != nil {
			log.Warn("cannot read the saved IPVS settings, so clusterd may not restore the original "+
				"settings when it stops", "error", err)
		}
	}
	if t.kept.Boot != supervisor.BootID() {
		t.kept = tunedFile{Boot: supervisor.BootID()}
	}
	return t
}

func (t *tuning) apply(b ipvs.Backend, a node.TuneIPVS) error {
	if err := t.resumeExpiry(); err != nil {
		t.log.Warn(err.Error())
	}
	t.must = slices.DeleteFunc(slices.Clone(a.Sysctls), func(v node.Sysctl) bool { return !v.Must })
	if a.KeepConnections {
		if err := t.pauseExpiry(); err != nil {
			return fmt.Errorf("%w, so the kernel closes all connections when clusterd stops", err)
		}
		return nil
	}
	if a.Restore && t.siblingBalances(b) {
		return errors.Join(t.restoreTimeouts(b), t.save())
	}
	if a.Restore {
		return errors.Join(t.restoreTimeouts(b), t.in(func() error {
			return t.restoreSysctls(func(string) bool { return true })
		}), t.save())
	}
	return errors.Join(t.setTimeouts(b, a.Timeouts), t.in(func() error { return t.setSysctls(a.Sysctls) }))
}

// siblingBalances reports whether another daemon's services still need the sysctls. That daemon would not set
// them again.
func (t *tuning) siblingBalances(b ipvs.Backend) bool {
	if t.hasSibling == nil || !t.hasSibling() {
		return false
	}
	table, err := b.Table()
	return err == nil && len(table) > 0
}

// enforce sets the sysctls again that must have their value, and reports whether any had another.
func (t *tuning) enforce() (changed bool, err error) {
	err = t.in(func() error {
		for _, v := range t.must {
			if b, err := os.ReadFile(t.file(v.Name)); err == nil && strings.TrimSpace(string(b)) != v.Want {
				changed = true // the new value is the one to restore
				t.kept.Sysctls = slices.DeleteFunc(t.kept.Sysctls, func(k sysctlBefore) bool { return k.Name == v.Name })
				t.log.Warn("another program has changed "+v.Name+", which connection sync needs",
					"value", strings.TrimSpace(string(b)), "needed", v.Want)
				if err := t.setSysctl(v); err != nil {
					return err
				}
			}
		}
		return nil
	})
	return changed, err
}

// holds reports whether clusterd has changed a sysctl.
func (t *tuning) holds(name string) bool {
	return slices.ContainsFunc(t.kept.Sysctls, func(k sysctlBefore) bool { return k.Name == name })
}

// hasSet reports whether clusterd has changed a sysctl to the value that v wants.
func (t *tuning) hasSet(v node.Sysctl) bool {
	return slices.ContainsFunc(t.kept.Sysctls, func(k sysctlBefore) bool { return k.Name == v.Name && k.Set == v.Want })
}

// setTimeouts sets the configured timeouts and restores the others.
func (t *tuning) setTimeouts(b ipvs.Backend, want ipvs.Timeouts) error {
	if want == (ipvs.Timeouts{}) {
		return t.restoreTimeouts(b)
	}
	if t.kept.Timeouts == nil {
		before, err := b.SetTimeouts(ipvs.Timeouts{})
		if err != nil {
			return err
		}
		t.kept.Timeouts = &before
	}
	was := t.kept.Timeouts
	want = ipvs.Timeouts{TCP: cmp.Or(want.TCP, was.TCP), TCPFin: cmp.Or(want.TCPFin, was.TCPFin),
		UDP: cmp.Or(want.UDP, was.UDP)}
	t.kept.Set = want
	if err := t.save(); err != nil {
		return err
	}
	_, err := b.SetTimeouts(want)
	return err
}

func (t *tuning) restoreTimeouts(b ipvs.Backend) error {
	if t.kept.Timeouts == nil {
		return nil
	}
	now, err := b.SetTimeouts(ipvs.Timeouts{})
	if err == nil && now == t.kept.Set { // unless someone has changed it since
		_, err = b.SetTimeouts(*t.kept.Timeouts)
	}
	if err == nil {
		t.kept.Timeouts, t.kept.Set = nil, ipvs.Timeouts{}
	}
	return err
}

func (t *tuning) file(name string) string {
	return filepath.Join(t.root, strings.ReplaceAll(name, ".", "/"))
}

// setSysctls sets each sysctl only once, so that an operator's later change stays. It restores those
// that are no longer listed, or are listed with another value.
func (t *tuning) setSysctls(list []node.Sysctl) error {
	errs, stays := []error{t.inherit(list)}, map[string]bool{}
	for _, v := range list {
		stays[v.Name] = t.hasSet(v)
	}
	errs = append(errs, t.restoreSysctls(func(name string) bool { return !stays[name] }))
	for _, v := range list {
		if !t.holds(v.Name) {
			errs = append(errs, t.setSysctl(v))
		}
	}
	return errors.Join(errs...)
}

func (t *tuning) setSysctl(v node.Sysctl) error {
	b, err := os.ReadFile(t.file(v.Name))
	now := strings.TrimSpace(string(b))
	switch {
	case errors.Is(err, os.ErrNotExist), err == nil && now == v.Want: // it is missing in a user namespace
		return nil
	case err != nil:
		return err
	case now != v.Default && !v.Must:
		if v.Otherwise != "" {
			t.log.Warn("keeping the non-default value of "+v.Name+"; with this value, "+v.Otherwise,
				"value", now, "recommended", v.Want)
		}
		return nil
	}
	t.kept.Sysctls = append(t.kept.Sysctls, sysctlBefore{v.Name, now, v.Want})
	if err = t.save(); err == nil {
		err = os.WriteFile(t.file(v.Name), []byte(v.Want), 0)
	}
	if err != nil {
		t.kept.Sysctls = t.kept.Sysctls[:len(t.kept.Sysctls)-1]
		err = fmt.Errorf("cannot change %s from %s to %s: %w", v.Name, now, v.Want, err)
		if v.Otherwise != "" {
			err = fmt.Errorf("%w; as a result, %s", err, v.Otherwise)
		}
		return err
	}
	t.log.Info("changed "+v.Name+"; clusterd restores the old value when it removes its IPVS services",
		"value", v.Want, "before", now)
	return nil
}

func (t *tuning) restoreSysctls(which func(name string) bool) error {
	var errs []error
	was := t.kept.Sysctls
	t.kept.Sysctls = nil
	for _, k := range was {
		if !which(k.Name) {
			t.kept.Sysctls = append(t.kept.Sysctls, k)
			continue
		}
		b, err := os.ReadFile(t.file(k.Name))
		if err == nil && strings.TrimSpace(string(b)) == k.Set { // unless someone has changed it since
			err = os.WriteFile(t.file(k.Name), []byte(k.Before), 0)
		}
		if !errors.Is(err, os.ErrNotExist) { // the module may have been unloaded
			errs = append(errs, err)
		}
	}
	if len(t.kept.Sysctls) < len(was) {
		errs = append(errs, t.save())
	}
	return errors.Join(errs...)
}

// save writes the file, or removes it when nothing is left to restore.
func (t *tuning) save() error {
	if t.path == "" {
		return nil
	}
	if t.kept.Timeouts == nil && len(t.kept.Sysctls) == 0 && t.kept.PausedExpiry == "" {
		if err := os.Remove(t.path); !errors.Is(err, os.ErrNotExist) {
			return err
		}
		return nil
	}
	return supervisor.ReplaceJSON(t.path, t.kept)
}

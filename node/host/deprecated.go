package host

import (
	"context"
	"log/slog"
	"net/netip"
	"os"

	"quorate/config"
	"quorate/ipvs"
	"quorate/node/host/conffile"
	"quorate/node/host/generations"
	"quorate/node/host/judge"
	"quorate/node/host/keepalived"
	"quorate/node/host/netns"
	"quorate/node/host/notify"
	"quorate/node/host/rtnetlink"
	"quorate/node/host/supervisor"
)

// Names that earlier releases exported from this package.

// Deprecated: Use [supervisor.Assembler].
type Assembler = supervisor.Assembler

// Deprecated: Use [supervisor.Conn].
type Conn = supervisor.Conn

// Deprecated: Use [supervisor.ExitError].
type ExitError = supervisor.ExitError

// Deprecated: Use [supervisor.Inheritance].
type Inheritance = supervisor.Inheritance

// Deprecated: Use [supervisor.Kind].
type Kind = supervisor.Kind

// Deprecated: Use [supervisor.Message].
type Message = supervisor.Message

// Deprecated: Use [supervisor.Status].
type Status = supervisor.Status

// Deprecated: Use [supervisor.WatchConfig].
type WatchConfig = supervisor.WatchConfig

// Deprecated: Use [supervisor.Worker].
type Worker = supervisor.Worker

// Deprecated: Use [supervisor.InheritAll].
const InheritAll = supervisor.InheritAll

// Deprecated: Use [supervisor.InheritNothing].
const InheritNothing = supervisor.InheritNothing

// Deprecated: Use [supervisor.InheritReload].
const InheritReload = supervisor.InheritReload

// Deprecated: Use [supervisor.KindApplied].
const KindApplied = supervisor.KindApplied

// Deprecated: Use [supervisor.KindApply].
const KindApply = supervisor.KindApply

// Deprecated: Use [supervisor.KindEntry].
const KindEntry = supervisor.KindEntry

// Deprecated: Use [supervisor.KindHello].
const KindHello = supervisor.KindHello

// Deprecated: Use [supervisor.KindStage].
const KindStage = supervisor.KindStage

// Deprecated: Use [supervisor.KindStatus].
const KindStatus = supervisor.KindStatus

// Deprecated: Use [supervisor.MaxMessage].
const MaxMessage = supervisor.MaxMessage

// Deprecated: Use [supervisor.SignalJSON].
const SignalJSON = supervisor.SignalJSON

// Deprecated: Use [supervisor.SignalUpgrade].
const SignalUpgrade = supervisor.SignalUpgrade

// Deprecated: Use [supervisor.ErrFull].
var ErrFull = supervisor.ErrFull

// Deprecated: Use [supervisor.ErrTooLarge].
var ErrTooLarge = supervisor.ErrTooLarge

// Deprecated: Use [supervisor.InheritedConn].
func InheritedConn(peer string) (*supervisor.Conn, error) {
	return supervisor.InheritedConn(peer)
}

// Deprecated: Use [supervisor.Inherits].
func Inherits() supervisor.Inheritance {
	return supervisor.Inherits()
}

// Deprecated: Use [supervisor.NewPair].
func NewPair() (a, b *os.File, err error) {
	return supervisor.NewPair()
}

// Deprecated: Use [supervisor.NotifyReady].
func NotifyReady() error {
	return supervisor.NotifyReady()
}

// Deprecated: Use [supervisor.OpenConn].
func OpenConn(f *os.File) (*supervisor.Conn, error) {
	return supervisor.OpenConn(f)
}

// Deprecated: Use [supervisor.PermanentExit].
func PermanentExit(code int) int {
	return supervisor.PermanentExit(code)
}

// Deprecated: Use [supervisor.Upgraded].
func Upgraded() bool {
	return supervisor.Upgraded()
}

// Deprecated: Use [supervisor.Watch].
func Watch(ctx context.Context, cfg supervisor.WatchConfig) error {
	return supervisor.Watch(ctx, cfg)
}

// Deprecated: Use [generations.FallbackError].
type FallbackError = generations.FallbackError

// Deprecated: Use [generations.Dir].
type Generations = generations.Dir

// Deprecated: Use [generations.ErrDamaged].
var ErrDamaged = generations.ErrDamaged

// Deprecated: Use [generations.ErrNone].
var ErrNone = generations.ErrNone

// Deprecated: Use [generations.LoadActive].
func LoadActive(gens *generations.Dir, nodeName string) func() (*config.Config, int64, error) {
	return generations.LoadActive(gens, config.Options{ConfigID: nodeName})
}

// Deprecated: Use [conffile.Kept].
type Kept = conffile.Kept

// Deprecated: Use [conffile.Source].
type OSFiles = conffile.Source

// Deprecated: Use [conffile.Load].
func LoadFile(path, nodeName string, kept conffile.Kept, log *slog.Logger) func() (*config.Config, int64, error) {
	return conffile.Load(path, config.Options{ConfigID: nodeName}, kept, log, log)
}

// Deprecated: Use [judge.CodeNoProgram].
const CodeNoProgram = judge.CodeNoProgram

// Deprecated: Use [judge.CodeNoSecurity].
const CodeNoSecurity = judge.CodeNoSecurity

// Deprecated: Use [judge.CodeNoUser].
const CodeNoUser = judge.CodeNoUser

// Deprecated: Use [judge.CodeNotRunnable].
const CodeNotRunnable = judge.CodeNotRunnable

// Deprecated: Use [judge.CodeUnsafeProgram].
const CodeUnsafeProgram = judge.CodeUnsafeProgram

// Deprecated: Use [judge.All].
func Judge(cfg *config.Config, have map[string][]netip.Prefix, node string) config.Diagnostics {
	return judge.All(cfg, have, node)
}

// Deprecated: Use [judge.Parts].
func JudgePrograms(cfg *config.Config, node string) config.Diagnostics {
	return judge.Parts(cfg, node)
}

// Deprecated: Use [keepalived.Dump].
type Dump = keepalived.Dump

// Deprecated: Use [keepalived.Data].
const DumpData = keepalived.Data

// Deprecated: Use [keepalived.Stats].
const DumpStats = keepalived.Stats

// Deprecated: Use [keepalived.JSON].
const DumpJSON = keepalived.JSON

// Deprecated: Use [netns.Enter].
func EnterNamespace(name string) error {
	return netns.Enter(name)
}

// Deprecated: Use [netns.Do].
func InNamespace(name string, f func() error) error {
	return netns.Do(name, f)
}

// Deprecated: Use [netns.OfIPVS] and [netns.OpenIPVS].
func IPVSIn(namespace string, v config.Value[string]) func(*slog.Logger) (ipvs.Backend, error) {
	return netns.OpenIPVS(netns.OfIPVS(namespace, v))
}

// Deprecated: Use [netns.Networks].
func NetworksIn(name string) (map[string][]netip.Prefix, error) {
	return netns.Networks(name)
}

// Deprecated: Use [rtnetlink.Networks].
func Networks() (map[string][]netip.Prefix, error) {
	return rtnetlink.Networks()
}

// Deprecated: Use [notify.RunStartupScript].
func RunStartupScript(ctx context.Context, load func() (*config.Config, int64, error), log *slog.Logger) {
	notify.RunStartupScript(ctx, load, nil, log)
}

// Deprecated: Use [notify.RunShutdownScript].
func RunShutdownScript(ctx context.Context, load func() (*config.Config, int64, error), log *slog.Logger) {
	notify.RunShutdownScript(ctx, load, nil, log)
}

// GiveGrace does nothing.
//
// Deprecated: a host keeps answering for its VIPs while a crashed worker is restarted.
func GiveGrace(_, _ string) {}

package replay

import (
	"io"
	"iter"

	"quorate/vrrp/capture"
)

// Names that earlier releases exported from this package.

// Deprecated: Use [capture.Conflict].
type Conflict = capture.Conflict

// Deprecated: Use [capture.Counts].
type Counts = capture.Counts

// Deprecated: Use [capture.Decoder].
type Decoder = capture.Decoder

// Deprecated: Use [capture.Election].
type Election = capture.Election

// Deprecated: Use [capture.Frame].
type Frame = capture.Frame

// Deprecated: Use [capture.Instant].
type Instant = capture.Instant

// Deprecated: Use [capture.Line].
type Line = capture.Line

// Deprecated: Use [capture.LinkType].
type LinkType = capture.LinkType

// Deprecated: Use [capture.MAC].
type MAC = capture.MAC

// Deprecated: Use [capture.Options].
type Options = capture.Options

// Deprecated: Use [capture.Owner].
type Owner = capture.Owner

// Deprecated: Use [capture.Party].
type Party = capture.Party

// Deprecated: Use [capture.Proto].
type Proto = capture.Proto

// Deprecated: Use [capture.Reader].
type Reader = capture.Reader

// Deprecated: Use [capture.Refusal].
type Refusal = capture.Refusal

// Deprecated: Use [capture.Style].
type Style = capture.Style

// Deprecated: Use [capture.Summary].
type Summary = capture.Summary

// Deprecated: Use [capture.TwoOwners].
type TwoOwners = capture.TwoOwners

// Deprecated: Use [capture.LinkNull].
const LinkNull = capture.LinkNull

// Deprecated: Use [capture.LinkEthernet].
const LinkEthernet = capture.LinkEthernet

// Deprecated: Use [capture.LinkRaw].
const LinkRaw = capture.LinkRaw

// Deprecated: Use [capture.LinkLoop].
const LinkLoop = capture.LinkLoop

// Deprecated: Use [capture.LinkSLL].
const LinkSLL = capture.LinkSLL

// Deprecated: Use [capture.LinkIPv4].
const LinkIPv4 = capture.LinkIPv4

// Deprecated: Use [capture.LinkIPv6].
const LinkIPv6 = capture.LinkIPv6

// Deprecated: Use [capture.LinkSLL2].
const LinkSLL2 = capture.LinkSLL2

// Deprecated: Use [capture.ProtoVRRP].
const ProtoVRRP = capture.ProtoVRRP

// Deprecated: Use [capture.ProtoAH].
const ProtoAH = capture.ProtoAH

// Deprecated: Use [capture.ProtoARP].
const ProtoARP = capture.ProtoARP

// Deprecated: Use [capture.ProtoND].
const ProtoND = capture.ProtoND

// Deprecated: Use [capture.ErrFormat].
var ErrFormat = capture.ErrFormat

// Deprecated: Use [capture.New].
func New(o capture.Options) *capture.Decoder {
	return capture.New(o)
}

// Deprecated: Use [capture.NewReader].
func NewReader(r io.Reader) (*capture.Reader, error) {
	return capture.NewReader(r)
}

// Deprecated: Use [capture.Decode].
func Decode(frames iter.Seq2[capture.Frame, error], o capture.Options,
	emit func(capture.Line) error) (capture.Summary, error) {
	return capture.Decode(frames, o, emit)
}

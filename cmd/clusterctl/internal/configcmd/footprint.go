package configcmd

import (
	"bytes"
	"hash/maphash"

	"quorate/api"
	"quorate/cmd/clusterctl/internal/input"
	"quorate/config"
	"quorate/internal/base/memcap"
)

// Bytes of live heap, measured with services that have few settings. The estimate errs on the low side.
const (
	bytesPerService = 1200
	bytesPerServer  = 550
	bytesPerChange  = 200
)

// refuseTooLarge refuses two files whose comparison would exceed ulimit -v, which would otherwise show
// only after both are parsed. equalIsFree says that equal services need no memory, as with --exit-code.
func refuseTooLarge(old, now input.Config, director string, equalIsFree bool) error {
	room, limit := memcap.Room()
	if room == 0 {
		return nil
	}
	was, is := takeCensus(old, director), takeCensus(now, director)
	if need, differ := footprint(was, is); need > room && (differ || !equalIsFree) {
		return api.Errorf(api.CodeUsage, "%v", limit).WithHint(memcap.Remedy)
	}
	return nil
}

// footprint estimates the memory of a comparison, in which equal services are shared.
func footprint(was, is *census) (need int64, differ bool) {
	need = was.bytes + is.bytes
	for _, servers := range was.services {
		need += bytesPerService + servers*bytesPerServer
	}
	for digest, servers := range is.services {
		if _, shared := was.services[digest]; !shared {
			need += bytesPerService + servers*(bytesPerServer+bytesPerChange)
			differ = true
		}
	}
	return need, differ || len(was.services) != len(is.services)
}

// census is a Source that counts the services in the files that are read through it.
type census struct {
	config.Source
	bytes    int64
	services map[uint64]int64 // the number of real servers, by the digest of the service's lines
}

var censusSeed = maphash.MakeSeed()

func takeCensus(f input.Config, director string) *census {
	c := &census{Source: f.Source, services: map[uint64]int64{}}
	config.Parse(f.Main, c, config.Options{ConfigID: director, Outline: true})
	return c
}

// ReadFile implements config.Source. The parser is needed only to follow includes, so it gets no other text.
func (c *census) ReadFile(path string) ([]byte, error) {
	text, err := c.Source.ReadFile(path)
	if c.count(text); err == nil && !bytes.Contains(text, []byte("include")) {
		return nil, nil
	}
	return text, err
}

// count adds the services that start a line. Indentation and comments do not change a digest.
func (c *census) count(text []byte) {
	c.bytes += int64(len(text))
	var digest maphash.Hash
	digest.SetSeed(censusSeed)
	inService, depth, servers := false, 0, int64(0)
	for line := range bytes.Lines(text) {
		line, _, _ = bytes.Cut(line, []byte("#"))
		line, _, _ = bytes.Cut(line, []byte("!"))
		line = bytes.TrimSpace(line)
		switch {
		case bytes.HasPrefix(line, []byte("virtual_server ")):
			inService, depth, servers = true, 0, 0
			digest.Reset()
		case !inService:
			continue
		case bytes.HasPrefix(line, []byte("real_server ")):
			servers++
		}
		_, _ = digest.Write(line) // a hash never fails
		closed := bytes.Count(line, []byte("}"))
		if depth += bytes.Count(line, []byte("{")) - closed; closed > 0 && depth <= 0 {
			c.services[digest.Sum64()], inService = servers, false
		}
	}
}

package push

import (
	"sync"
	"time"

	"quorate/config"
)

// rendererRest is how long a configuration that was read stays in memory, where it takes ten times
// what the file has. Pushes often come in a row.
const rendererRest = 5 * time.Minute

// Renderer reads configurations, one after the other. The next one that differs little is read much
// faster.
type Renderer struct {
	mu   sync.Mutex
	r    config.Renderer
	rest *time.Timer
}

// begin locks it; the function that it returns ends that.
func (r *Renderer) begin() (end func()) {
	r.mu.Lock()
	return func() {
		if r.rest == nil {
			r.rest = time.AfterFunc(rendererRest, r.forget)
		}
		r.rest.Reset(rendererRest)
		r.mu.Unlock()
	}
}

func (r *Renderer) forget() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.r = config.Renderer{}
}

// Render is [config.Render].
func (r *Renderer) Render(main string, files config.Files, names []string) (map[string]*config.Config,
	config.Diagnostics) {
	defer r.begin()()
	return r.r.RenderOn(main, files, names, nil)
}

// Configs is Render without diagnostics. It is faster, because it does not compare the directors.
func (r *Renderer) Configs(main string, files config.Files, names []string) map[string]*config.Config {
	defer r.begin()()
	out := map[string]*config.Config{}
	for _, name := range names {
		out[name], _ = r.r.Parse(main, files, name)
	}
	return out
}

// EditServer is [config.Renderer.EditServer].
func (r *Renderer) EditServer(main string, files config.Files, names []string,
	edit config.ServerEdit) (config.Edited, error) {
	defer r.begin()()
	return r.r.EditServer(main, files, names, edit)
}

// Parse is [config.Parse] for a member. Lines in services may be those of an earlier file.
func (r *Renderer) Parse(main string, files config.Files, name string) (*config.Config, config.Diagnostics) {
	defer r.begin()()
	return r.r.Parse(main, files, name)
}

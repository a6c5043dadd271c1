package scenario

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// Language understands directives. Its zero value is ready; whoever reads many keeps one.
type Language struct {
	table  []verb            // a row for each verb; those of expect have one name
	byName map[string][]verb // its rows
	keys   map[verb][]string // of its first argument, by which rows of one name are told apart
}

func (l *Language) verbs() []verb {
	if l.table != nil {
		return l.table
	}
	l.table = slices.Concat(confVerbs(), hostVerbs(), wireVerbs(), networkVerbs(), platformVerbs(),
		routingVerbs(), claimVerbs())
	l.byName, l.keys = map[string][]verb{}, map[verb][]string{}
	for _, v := range l.table {
		name := v.about().name
		l.byName[name] = append(l.byName[name], v)
	}
	for _, v := range l.table {
		if len(l.byName[v.about().name]) > 1 {
			for _, a := range v.first().keyed() {
				l.keys[v] = append(l.keys[v], a.key)
			}
		}
	}
	return l.table
}

// verb is a row of the table.
type verb interface {
	about() head
	usage() string
	// first is its first argument, by which rows of one name are told apart.
	first() arg
	read(args []word, input string) (Step, error)
}

type head struct {
	name, help string
	fault      bool // it does something to the world: within= and outage count from here
}

// row is a verb whose arguments end up in an A.
type row[A any] struct {
	head
	args func(*A) []arg // sets defaults as well
	do   func(Backend, A) (string, error)
	tell func(A) string // a sentence, empty for none; "…" in it stands for the directive's KEY=VALUE
}

// fault is a verb that does something to the world.
func fault[A any](name, help string, args func(*A) []arg, do func(Backend, A) error,
	tell func(A) string) verb {
	return &row[A]{head{name, help, true}, args, mute(do), tell}
}

// act is a verb that leaves the world as it is.
func act[A any](name, help string, args func(*A) []arg, do func(Backend, A) error, tell func(A) string) verb {
	return &row[A]{head{name, help, false}, args, mute(do), tell}
}

// ask is a verb that prints something.
func ask[A any](name, help string, args func(*A) []arg,
	do func(Backend, A) (string, error), tell func(A) string) verb {
	return &row[A]{head{name, help, false}, args, do, tell}
}

func mute[A any](do func(Backend, A) error) func(Backend, A) (string, error) {
	return func(b Backend, a A) (string, error) { return "", do(b, a) }
}

func (r *row[A]) about() head { return r.head }

func (r *row[A]) usage() string {
	var a A
	s := r.name
	for _, arg := range r.args(&a) {
		s += " " + arg.usage()
	}
	return s
}

func (r *row[A]) first() arg {
	var a A
	return append(r.args(&a), arg{})[0]
}

func (r *row[A]) read(args []word, input string) (Step, error) {
	var a A
	list := r.args(&a)
	if err := fill(list, args); err != nil {
		return Step{}, err
	}
	if i := slices.IndexFunc(list, func(a arg) bool { return a.input != nil }); i >= 0 {
		*list[i].input = input
	} else if input != "" {
		first, _, _ := strings.Cut(input, "\n")
		return Step{}, fmt.Errorf("unexpected line %q: the verb above it takes no input. Is the "+
			"%q separator missing?", first, Rule)
	}
	if c, ok := any(&a).(interface{ check() error }); ok {
		if err := c.check(); err != nil {
			return Step{}, err
		}
	}
	return Step{
		Verb: r.name, Fault: r.fault, Args: a, usage: r.usage,
		do: func(b Backend) (string, error) { return r.do(b, a) },
		tell: func() string {
			if r.tell == nil {
				return ""
			}
			return strings.Replace(r.tell(a), "…", options(args), 1)
		},
	}, nil
}

// options are the KEY=VALUE of a directive in words.
func options(args []word) string {
	var all []string
	for _, w := range args {
		if w.op != "" {
			all = append(all, w.key+" "+relation(w.op)+w.value)
		}
	}
	return strings.Join(all, ", ")
}

// relation returns the words that precede a value for a comparison operator, or "" for "=".
func relation(op string) string { return map[string]string{"<=": "at most ", ">=": "at least "}[op] }

// Step is a directive that was understood.
type Step struct {
	Text  string // the directive
	Verb  string
	Fault bool // it does something to the world: within= and outage count from here
	Args  any  // what it says: a Pause, a Cut, …

	usage func() string
	do    func(Backend) (string, error)
	tell  func() string
}

// Claim reports whether it is a claim, which holds or not.
func (s Step) Claim() bool { return s.Verb == "expect" || s.Verb == "check" }

// Sentence tells it to a reader; empty for what only shows something.
func (s Step) Sentence() string { return s.tell() }

// Do has a backend carry it out, and returns what it prints. An error is a claim that does not
// hold ([ErrExpect]), something that this backend cannot do ([CannotError]), or anything else that
// went wrong.
func (s Step) Do(b Backend) (string, error) {
	out, err := s.do(b)
	var cannot *CannotError
	if errors.As(err, &cannot) {
		return "", s.Cannot("%s", cannot.Why)
	}
	return out, err
}

// Cannot says why a backend does not even begin with this.
func (s Step) Cannot(format string, args ...any) error {
	return &CannotError{Directive: s.Text, Why: fmt.Sprintf(format, args...)}
}

// Wrong adds to a mistake how the verb is used.
func (s Step) Wrong(err error) error {
	return fmt.Errorf("%s: %w\nusage: %s", s.Verb, err, s.usage())
}

// Read understands a directive, whoever is to carry it out.
func (l *Language) Read(line, input string) (Step, error) {
	name, args, err := words(line)
	if err != nil {
		return Step{}, err
	}
	l.verbs()
	v, err := l.row(name, args)
	if err != nil {
		return Step{}, err
	}
	s, err := v.read(args, input)
	if err != nil {
		return Step{}, Step{Verb: name, usage: v.usage}.Wrong(err)
	}
	s.Text = line
	return s, nil
}

func (l *Language) isVerb(name string) bool {
	l.verbs()
	return l.byName[name] != nil
}

// isStep reports whether a line is a valid directive.
func (l *Language) isStep(line string) bool {
	if !l.isVerb(Directive{Text: line}.verb()) {
		return false
	}
	_, err := l.Read(line, "")
	return err == nil
}

// row finds the one that a directive is of.
func (l *Language) row(name string, args []word) (verb, error) {
	rows := l.byName[name]
	switch len(rows) {
	case 0:
		return nil, l.unknown(name)
	case 1:
		return rows[0], nil
	}
	var all []string
	for _, v := range rows {
		if slices.ContainsFunc(args, func(w word) bool { return slices.Contains(l.keys[v], w.key) }) {
			return v, nil
		}
		for _, a := range v.first().keyed() {
			all = append(all, a.missing())
		}
	}
	return nil, fmt.Errorf("%s: expected one of %s", name, strings.Join(all, " "))
}

// unknown is the answer to a verb that does not exist, which may be a slip of the pen.
func (l *Language) unknown(name string) error {
	var all []string
	for _, v := range l.verbs() {
		other := v.about().name
		if slip(name, other) {
			return fmt.Errorf("unknown verb %q: did you mean %s?", name, other)
		}
		all = append(all, other)
	}
	return fmt.Errorf("unknown verb %q: expected one of %s", name, strings.Join(slices.Compact(all), " "))
}

// ReadNow understands a directive at a moment at which held says who owns a VIP: "@10.0.0.100" is
// that director. held is nil as long as there is no world, which only the verb world may be then.
func (l *Language) ReadNow(line, input string, held func(netip.Addr) []string) (Step, error) {
	s, err := l.Read(line, input)
	switch {
	case err != nil:
		return s, err
	case held == nil && s.Verb != "world":
		return s, fmt.Errorf(`%s: the scenario must start with a "world" line (usage: %s)`, s.Verb, l.table[0].usage())
	case held == nil, !strings.Contains(line, "@"):
		return s, nil
	}
	now, err := resolve(line, held)
	var cannot *CannotError
	switch {
	case errors.As(err, &cannot):
		return s, s.Cannot("%s", cannot.Why)
	case err != nil:
		return s, s.Wrong(err)
	}
	return l.Read(now, input)
}

// Help prints the language, a verb per paragraph.
func (l *Language) Help() string {
	var b strings.Builder
	for _, v := range l.verbs() {
		fmt.Fprintf(&b, "%s\n    %s\n", v.usage(), v.about().help)
	}
	b.WriteString("\nIn place of a host name, @10.0.0.100 means the current owner of that VIP.\n")
	return b.String()
}

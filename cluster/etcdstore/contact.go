package etcdstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"quorate/cluster"
	"quorate/internal/base/pulse"
)

// contact is how this member stands with the etcd.
type contact struct {
	last    time.Time // of the last answer
	failing time.Time // of the first failure since; zero: none
	why     error
	told    bool   // operators were
	answers uint64 // connection.answers at the last failure
}

// noQuorumAfter is how long the etcd must be silent before requests are refused without trying.
const noQuorumAfter = 2 * time.Second

// wrongError says that what the etcd holds cannot be this cluster's present state. Nothing of it is
// taken until that has changed.
type wrongError struct {
	what error
	next string
}

func wrong(format string, args ...any) *wrongError {
	return &wrongError{what: fmt.Errorf(format, args...)}
}

func (e *wrongError) todo(format string, args ...any) *wrongError {
	e.next = fmt.Sprintf(format, args...)
	return e
}

func (e *wrongError) Error() string { return e.what.Error() }
func (e *wrongError) Unwrap() error { return e.what }

// todoRestored is what helps when the etcd lost what it had.
const todoRestored = "the directors keep running from their local copies of the store. If etcd's data " +
	"cannot be restored, run: clusterctl migrate --to raft --etcd-lost"

// todoUnavailable is the remedy when etcd does not answer.
const todoUnavailable = "run etcdctl endpoint health for details. VRRP and health checks keep working " +
	"meanwhile"

// todoForged is the remedy for a key that no member wrote. It takes the cluster's prefix.
const todoForged = "check which other etcd clients have write access to %s"

// heard notes whether a request was answered.
func (s *replica[M]) heard(err error) {
	if status.Code(err) == codes.Canceled { // by this member itself
		return
	}
	if isFull(err) { // it serves reads
		err = nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	c := &s.contact
	var now, before *wrongError
	wrong, wasWrong := errors.As(err, &now), errors.As(c.why, &before)
	switch {
	case err == nil && wasWrong: // only a look at the log shows that it is right again
		return
	case err == nil:
		if c.told {
			s.log.Info("etcd is responding again")
		}
		*c = contact{last: time.Now()}
		s.answers.Add(1)
		return
	case c.failing.IsZero():
		c.failing = time.Now()
	}
	c.answers = s.answers.Load()
	if c.told = c.told && wrong == wasWrong; !c.told && (wrong || time.Since(c.failing) > noQuorumAfter) {
		why, _ := s.access.diagnose(err)
		s.log.Warn("etcd is unavailable; retrying", "error", why)
		c.told = true
	}
	if c.why == nil || !timedOut(err) { // which says the least
		c.why = err
	}
}

// right notes that the log was read and is this cluster's.
func (s *replica[M]) right() {
	s.mu.Lock()
	defer s.mu.Unlock()
	var w *wrongError
	if errors.As(s.contact.why, &w) {
		s.contact = contact{last: time.Now()}
		s.log.Info("this cluster's data is available in etcd again")
	}
}

// hasQuorum is called with mu held.
func (s *replica[M]) hasQuorum() bool {
	c := s.contact
	return !c.last.IsZero() && time.Since(c.last) < 2*s.cfg.Poll+2*attemptTime &&
		(c.failing.IsZero() || time.Since(c.failing) < noQuorumAfter)
}

// refusal is why a request need not be tried: for some time none was answered.
func (s *replica[M]) refusal() error {
	if s.ctx.Err() != nil {
		return cluster.ErrClosed
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.contact
	if s.removed {
		return errRemoved
	}
	if c.failing.IsZero() || time.Since(c.failing) < noQuorumAfter {
		return nil
	}
	notify(s.wanted)
	if outage := unreached(c.why) || timedOut(c.why); outage && s.answers.Load() != c.answers {
		return nil // another log has reached etcd since, while this one pauses
	}
	return s.noQuorum(c.why)
}

// noQuorum is the error of a request for which there was no answer.
func (s *replica[M]) noQuorum(why error) error {
	reason, todo := s.access.diagnose(why)
	e := &cluster.StoreError{Err: cluster.ErrNoQuorum, Reason: "etcd at " +
		strings.Join(s.access.Endpoints, ", ") + " cannot be used: " + reason,
		Todo: cmp.Or(todo, todoUnavailable)}
	var w *wrongError
	if errors.As(why, &w) {
		e.Err, e.Reason = cluster.ErrFailed, explain(why)
		if w.next != "" {
			e.Todo = w.next
		}
	}
	return e
}

// gaveUp is the error of a request whose time is over. sent: it may have been written.
func (s *replica[M]) gaveUp(ctx context.Context, sent bool) error {
	if s.ctx.Err() != nil {
		return cluster.ErrClosed
	}
	s.mu.Lock()
	why := s.contact.why
	s.mu.Unlock()
	if why != nil {
		return s.noQuorum(why)
	}
	if sent {
		return fmt.Errorf("%w (%w)", cluster.ErrTimeout, ctx.Err())
	}
	return fmt.Errorf("%w (%w)", &cluster.StoreError{Err: cluster.ErrNoQuorum,
		Reason: "etcd did not answer in time", Todo: todoUnavailable}, ctx.Err())
}

func isFull(err error) bool { return errors.Is(rpctypes.Error(err), rpctypes.ErrNoSpace) }

// full is the error of a request that an etcd without room has refused.
func (s *replica[M]) full(err error) error {
	return &cluster.StoreError{Err: cluster.ErrFull, Reason: "etcd at " +
		strings.Join(s.access.Endpoints, ", ") + " rejected the write because " + explain(err),
		Todo: "to free space, run etcdctl compact REVISION, etcdctl defrag --cluster, then etcdctl alarm disarm; " +
			"if etcd fills up again, raise its quota. VRRP and health checks keep working meanwhile"}
}

// explain says an error of the client in an operator's words.
func explain(err error) string {
	switch {
	case err == nil:
		return "no answer"
	case timedOut(err):
		return "the request timed out"
	case isFull(err):
		return "the etcd database has reached its size limit (--quota-backend-bytes)"
	}
	msg := err.Error()
	if st, ok := status.FromError(err); ok {
		msg = st.Message()
	}
	if i := strings.LastIndex(msg, "desc = "); i >= 0 {
		msg = strings.Trim(msg[i+len("desc = "):], `"\`)
	}
	return msg
}

// failed has run read a snapshot if that is what is missing, and waits before a request is
// repeated.
func (s *replica[M]) failed(ctx context.Context, err error) {
	if errors.Is(err, errBehind) {
		notify(s.behind)
	}
	pulse.Sleep(ctx, 100*time.Millisecond)
}

func notify(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

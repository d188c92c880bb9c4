package audit

import (
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"log/slog"
	"net/http"
	"os"
	"sync"
	"time"
)

// Types of sinks.
const (
	TypeFile   = "file"
	TypeSyslog = "syslog"
)

// Config configures the audit log.
type Config struct {
	Sinks   []Sink
	KeyFile string // file with the key for hashed values, created if missing; "" uses a random key for this process
	Host    string // host name in syslog messages
	Log     *slog.Logger

	Stdout, Stderr io.Writer        // nil uses those of the process
	Now            func() time.Time // nil uses time.Now
}

// Sink configures a destination of events.
type Sink struct {
	Name     string
	Type     string // TypeFile or TypeSyslog
	Path     string // a file, /dev/stdout, /dev/stderr or /dev/null; or an address for ParseSyslog
	Enforced bool   // refuse operations whose event cannot be written to disk; for files only

	// Include and Exclude are patterns of operations, such as "GET /v1/kv/*" or "acl.token.*". An empty Include matches
	// every operation. Exclude may also have AcceptedReports.
	Include, Exclude []string

	Mode           os.FileMode // of new files; 0 is 0600
	RotateBytes    int64       // 0 for no limit, like RotateDuration
	RotateDuration time.Duration
	MaxFiles       int // number of rotated files to keep; 0 keeps all
}

func (c *Config) now() time.Time {
	if c.Now != nil {
		return c.Now()
	}
	return time.Now()
}

// Check validates the configuration without opening the sink.
func (c Sink) Check() error {
	if _, err := newFilter(c.Include, c.Exclude); err != nil {
		return err
	}
	switch {
	case c.Type == TypeSyslog && c.Enforced, c.Enforced && IsStream(c.Path):
		return errors.New(`delivery_guarantee "enforced" requires a file sink: other sinks cannot confirm that an event was stored`)
	case c.Type == TypeSyslog:
		_, _, err := ParseSyslog(c.Path)
		return err
	case c.Path == "":
		return errors.New("path cannot be empty")
	case c.RotateBytes < 0 || c.RotateDuration < 0 || c.MaxFiles < 0:
		return errors.New("rotate_bytes, rotate_duration and rotate_max_files cannot be negative")
	case c.Mode != 0 && c.Mode&0o200 == 0:
		return errors.New("mode must include write permission for the owner")
	}
	return nil
}

// Log is an open audit log. It is safe for concurrent use.
type Log struct {
	cfg    Config
	hasher hasher
	sinks  []*sink
	close  sync.Once
}

// Open opens every sink. The chain of an existing file continues. Errors in the existing chain are recorded in the next
// event.
func Open(cfg Config) (*Log, error) {
	l := &Log{cfg: cfg}
	var err error
	if l.hasher, err = openHasher(cfg.KeyFile); err != nil {
		return nil, fmt.Errorf("audit: %w", err)
	}
	for _, c := range cfg.Sinks {
		if err := l.add(c); err != nil {
			l.Close()
			return nil, fmt.Errorf("audit sink %q: %w", c.Name, err)
		}
	}
	return l, nil
}

func (l *Log) add(c Sink) error {
	if err := c.Check(); err != nil {
		return err
	}
	f, err := newFilter(c.Include, c.Exclude)
	if err != nil {
		return err
	}
	out, at, err := openOutput(c, l.cfg)
	if err != nil {
		return err
	}
	if at.id == "" {
		at.link = newChain()
	}
	s := &sink{
		name: c.Name, enforced: c.Enforced, filter: f, out: out, link: at.link, notesLeft: at.notes(),
		queue: make(chan entry, queueLength), control: make(chan func()),
		closing: make(chan struct{}), closed: make(chan struct{}), log: l.cfg.Log, now: l.cfg.now,
	}
	l.sinks = append(l.sinks, s)
	go s.run()
	return nil
}

// Hash returns the keyed hash of value for an event.
func (l *Log) Hash(value string) string { return l.hasher.sum(value) }

// NewHash returns a hash.Hash for long values. Pass it to SumHash.
func (l *Log) NewHash() hash.Hash { return l.hasher.begin() }

// SumHash returns the same text as Hash for everything written to h.
func (l *Log) SumHash(h hash.Hash) string { return hashPrefix + hex.EncodeToString(h.Sum(nil)) }

// Stats counts events since the start.
type Stats struct {
	Written uint64
	Lost    uint64 // events that a sink could not write
}

// Stats returns the sum of all sinks.
func (l *Log) Stats() Stats {
	var sum Stats
	for _, s := range l.sinks {
		sum.Written += s.written.Load()
		sum.Lost += s.lost.Load()
	}
	return sum
}

// Reopen opens the files again by name, after an external log rotation. If that fails, the open file stays in use.
func (l *Log) Reopen() error {
	var failed []error
	for _, s := range l.sinks {
		result := make(chan error, 1)
		select {
		case s.control <- func() { result <- s.out.reopen() }:
			if err := <-result; err != nil {
				failed = append(failed, fmt.Errorf("audit sink %q: %w", s.name, err))
			}
		case <-s.closed:
		}
	}
	return errors.Join(failed...)
}

// Close writes all queued events and closes the sinks. Later events are lost.
func (l *Log) Close() {
	l.close.Do(func() {
		for _, s := range l.sinks {
			close(s.closing)
		}
		for _, s := range l.sinks {
			<-s.closed
		}
	})
}

// Record is an operation in progress.
type Record struct {
	log     *Log
	sinks   []*sink
	payload payload // of the last event

	// onFailure are the sinks that get only the second event, and only if the operation is denied or fails.
	onFailure []*sink
}

// Begin writes the event before an operation is executed. After an error, which wraps ErrUnavailable, the operation
// must not be executed, but Complete must still be called. If no sink matches the operation, the Record is nil, which
// is valid for all methods.
func (l *Log) Begin(r *Request, auth *Auth) (*Record, error) {
	rec := &Record{log: l}
	for _, s := range l.sinks {
		switch {
		case s.filter.wantsOnlyFailure(r):
			rec.onFailure = append(rec.onFailure, s)
		case s.filter.wants(r) || isMandatory(r, auth):
			rec.sinks = append(rec.sinks, s)
		}
	}
	if len(rec.sinks) == 0 && len(rec.onFailure) == 0 {
		return nil, nil
	}
	happened := l.cfg.now()
	rec.payload = httpPayload(r, auth)
	if len(rec.sinks) == 0 {
		return rec, nil
	}
	return rec, rec.put(rec.payload.encode(happened, l.cfg.now()))
}

// Enforced reports whether an enforced sink records the operation, so that the response has to wait for Complete.
func (rec *Record) Enforced() bool {
	if rec == nil {
		return false
	}
	for _, s := range rec.sinks {
		if s.enforced {
			return true
		}
	}
	return false
}

// Complete writes the event with the result. After an error, which wraps ErrUnavailable, the response must not be sent.
func (rec *Record) Complete(r Result) error {
	if rec == nil {
		return nil
	}
	if r.Status != http.StatusOK || r.Error != "" {
		rec.sinks = append(rec.sinks, rec.onFailure...)
	}
	if len(rec.sinks) == 0 {
		return nil
	}
	happened := rec.log.cfg.now()
	rec.payload.setResult(&r)
	return rec.put(rec.payload.encode(happened, rec.log.cfg.now()))
}

// put passes an event to every sink, to enforced sinks in parallel. After an error, a sink gets no further events of
// the operation.
func (rec *Record) put(event []byte) error {
	if len(rec.sinks) == 1 {
		err := rec.sinks[0].put(event)
		if err != nil {
			rec.sinks = nil
		}
		return err
	}
	results := make([]error, len(rec.sinks))
	var writing sync.WaitGroup
	for i, s := range rec.sinks {
		if s.enforced {
			writing.Go(func() { results[i] = s.put(event) })
		} else {
			results[i] = s.put(event)
		}
	}
	writing.Wait()
	kept := rec.sinks[:0]
	for i, s := range rec.sinks {
		if results[i] == nil {
			kept = append(kept, s)
		}
	}
	rec.sinks = kept
	return errors.Join(results...)
}

package backup

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/hashicorp/raft"

	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/raftnode"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/model/kv"
	"github.com/lictor/lictor/internal/model/tenancy"
)

var discard = slog.New(slog.DiscardHandler)

// inProcess sends requests to a handler without a connection, so that a test can run with a simulated clock.
type inProcess struct{ http.Handler }

func (c inProcess) Do(req *http.Request) (*http.Response, error) {
	in := req.Clone(req.Context())
	in.Host, in.RequestURI = req.URL.Host, req.URL.RequestURI()
	if in.Body == nil {
		in.Body = http.NoBody
	} else { // a request with a lost response outlives its sender's body
		body, err := io.ReadAll(in.Body)
		if err != nil {
			return nil, err
		}
		in.Body = io.NopCloser(bytes.NewReader(body))
	}

	out, isCut := httptest.NewRecorder(), true
	func() {
		defer func() { _ = recover() }() // http.ErrAbortHandler
		c.ServeHTTP(out, in)
		isCut = false
	}()
	if isCut || req.Context().Err() != nil {
		return nil, io.ErrUnexpectedEOF
	}
	return out.Result(), nil
}

// testBucket is a bucket of the local AWS.
type testBucket struct {
	*Bucket
	t         testing.TB
	aws       *awslocal.Server
	uploads   atomic.Int64
	downloads atomic.Int64
	listings  atomic.Int64
	fault     atomic.Pointer[func(action string) awslocal.Fault]
}

func newTestBucket(t testing.TB) *testBucket {
	b := &testBucket{t: t}
	b.setFault(awslocal.Fault{})
	var err error
	b.aws, err = awslocal.New(awslocal.Demo(), awslocal.Options{Fault: func(_, action string) awslocal.Fault {
		switch action {
		case "PutObject":
			b.uploads.Add(1)
		case "ListObjectsV2":
			b.listings.Add(1)
		case "GetObject":
			b.downloads.Add(1)
		}
		return (*b.fault.Load())(action)
	}})
	check(t, err)

	b.aws.CreateBucket(awslocal.Bucket{Name: "state", Account: awslocal.DemoAccount, PageSize: 20})
	b.Bucket = newBucket(aws.Config{
		Region: "us-west-2", BaseEndpoint: new("http://127.0.0.1"), HTTPClient: inProcess{b.aws},
		Credentials: credentials.NewStaticCredentialsProvider(awslocal.DemoAccessKey, awslocal.DemoSecret, ""),
	}, "state", t.TempDir())
	return b
}

var unavailable = awslocal.Fault{Status: http.StatusServiceUnavailable, Code: "ServiceUnavailable"}

func (b *testBucket) setFault(f awslocal.Fault) {
	b.fault.Store(new(func(string) awslocal.Fault { return f }))
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// keys returns the sorted keys that contain a text.
func (b *testBucket) keys(text string) []string {
	objects, _ := b.aws.Objects(b.Name)
	return slices.DeleteFunc(slices.Sorted(maps.Keys(objects)), func(key string) bool { return !strings.Contains(key, text) })
}

func (b *testBucket) content(key string) []byte {
	objects, _ := b.aws.Objects(b.Name)
	return objects[key].Content
}

func (b *testBucket) store(key string, content []byte) {
	check(b.t, b.put(b.t.Context(), key, bytes.NewReader(content), 0))
}

// damage changes a bit in the middle of an object.
func (b *testBucket) damage(key string) {
	content := bytes.Clone(b.content(key))
	content[len(content)/2] ^= 1
	b.store(key, content)
}

// load returns what a start would begin with.
func (b *testBucket) load() (*Data, *state.Tx) {
	b.t.Helper()
	data, err := b.Load(b.t.Context(), discard)
	check(b.t, err)
	defer data.Archive.Close()
	content, store := data.Archive.state(), state.New()
	defer content.Close()
	_, err = fsm.Load(store, content)
	check(b.t, err)
	return data, store.Read()
}

// server is a single raft server with a journal.
type server struct {
	*Journal
	t          testing.TB
	node       *raftnode.Node
	log        *slowLog
	store      *state.Store
	stopRun    func()
	stopLeader func()
}

// slowLog takes as long for a snapshot as the log of a large cluster.
type slowLog struct {
	Raft
	delay atomic.Int64
}

func (l *slowLog) SaveCommittedSnapshot(ctx context.Context) (*raft.SnapshotMeta, io.ReadCloser, error) {
	backoff.For(ctx, time.Duration(l.delay.Load()))
	return l.Raft.SaveCommittedSnapshot(ctx)
}

func background(t testing.TB, run func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { run(ctx) })
	stop = func() {
		cancel()
		running.Wait()
	}
	t.Cleanup(stop)
	return stop
}

func (b *testBucket) startServer(epoch uint64, config raftnode.Config) *server {
	s := &server{t: b.t, store: state.New()}
	config.ID, config.Bootstrap = "11111111-2222-3333-4444-555555555555", true
	var err error
	s.node, err = raftnode.Open(config, fsm.New(s.store))
	check(b.t, err)
	b.t.Cleanup(func() { _ = s.node.Close() })
	<-s.node.LeaderCh()
	s.log = &slowLog{Raft: s.node}

	s.startJournal(b, epoch)
	return s
}

// startJournal starts a journal that knows nothing, as that of a new leader.
func (s *server) startJournal(b *testBucket, epoch uint64) {
	j := &Journal{Bucket: b.Bucket, Raft: s.log, Log: discard, Epoch: epoch, Days: 30, SnapshotInterval: 30 * time.Second}
	s.Journal = j
	s.store.Observe(j.Observe)
	s.stopRun = background(s.t, func(ctx context.Context) { _ = j.Run(ctx) })
	s.stopLeader = background(s.t, j.Lead)
}

// kill ends the uploads.
func (s *server) kill() {
	s.stopLeader()
	s.stopRun()
}

func (s *server) propose(cmd fsm.Command) uint64 {
	index, err := s.node.Propose(s.t.Context(), cmd)
	if err != nil {
		s.t.Errorf("Propose(%T) = %v", cmd, err)
	}
	return index
}

func setKey(key string) fsm.KVOp {
	return fsm.KVOp{Verb: kv.Set, Pair: kv.Pair{Key: key, Scope: tenancy.Default, Value: []byte(key)}}
}

// write returns nil if the write is acknowledged.
func (s *server) write(key string) error {
	s.propose(setKey(key))
	return s.Await(s.t.Context())
}

// writeKeys writes the keys from 0 to count-1 after a prefix, one after another.
func (s *server) writeKeys(prefix string, count int) {
	s.t.Helper()
	for i := range count {
		check(s.t, s.write(fmt.Sprint(prefix, i)))
	}
}

func hasKey(tx *state.Tx, key string) bool {
	pair, _, _ := tx.KV(nil, tenancy.Default, key)
	return pair != nil
}

func encodeState(t testing.TB, tx *state.Tx) []byte {
	var out bytes.Buffer
	check(t, fsm.WriteSnapshot(&out, tx))
	return out.Bytes()
}

// expectSaved checks that a start would have exactly the server's state, with all indexes.
func (s *server) expectSaved(b *testBucket) *Data {
	s.t.Helper()
	data, loaded := b.load()
	if !data.Complete || !bytes.Equal(encodeState(s.t, loaded), encodeState(s.t, s.store.Read())) {
		s.t.Errorf("SAFETY: Load() = %+v, want the server's complete state", data)
	}
	return data
}

// pass advances the simulated clock.
func pass(d time.Duration) { <-time.After(d) }

func eachSeed(t *testing.T, count uint64, test func(*testing.T, *rand.Rand)) {
	for seed := range count {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) { test(t, rand.New(rand.NewPCG(seed, 0))) })
	}
}

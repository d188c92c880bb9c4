//go:build ci || release

package controlplane

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/apiclient"
	"github.com/lictor/lictor/internal/lib/uuid"
	"github.com/lictor/lictor/internal/model/reason"
)

// writerKinds has a writer for each kind of object in the ledger.
var writerKinds = map[string]func(*writer){
	"key":       (*writer).writeKey,
	"chain":     (*writer).extendChain,
	"txn":       (*writer).writeTransaction,
	"token":     (*writer).writeToken,
	"intention": (*writer).writeIntention,
}

const (
	ledgerPrefix = "ledger/" // of the keys
	present      = "present" // the value of a token, and of a link of a chain
	chainLength  = 30
)

// writers are clients of a system that record their writes in a ledger.
type writers struct {
	*system
	ledger   ledger
	notSaved atomic.Int64 // responses
	calm     atomic.Bool  // the clients pause longer, which saves CPU time between the moments that matter
}

// newWriters gives the system a client that does not wait for Cloud Map.
func (s *system) newWriters() *writers {
	w := &writers{system: s, ledger: ledger{objects: map[string][]*change{}}}
	s.client = w.newClient()
	return w
}

// startWriters starts a writer of each kind.
func (s *system) startWriters(seed uint64) *writers {
	w := s.newWriters()
	for i, kind := range slices.Sorted(maps.Keys(writerKinds)) {
		one := &writer{writers: w, client: w.newClient(), rand: rand.New(rand.NewPCG(seed, uint64(i)))}
		s.clients.Go(func() {
			for s.load.Err() == nil {
				writerKinds[kind](one)
				w.pause(one.rand)
			}
		})
	}
	return w
}

func (w *writers) pause(r *rand.Rand) {
	longest := 300 * time.Millisecond
	if w.calm.Load() {
		longest *= 8
	}
	w.hold(upTo(r, longest))
}

func upTo(r *rand.Rand, longest time.Duration) time.Duration {
	return time.Duration(r.Int64N(int64(longest)))
}

// newClient returns a client that connects to any task, and notices within seconds that its packets vanish.
func (w *writers) newClient() *api.Client {
	var token string
	var transport *http.Transport
	w.Await("the secrets", 0, func() (err error) {
		if token, err = w.Secret(w.Config.Secrets.ManagementToken); err != nil {
			return err
		}
		transport, err = w.Transport()
		return err
	})
	dialer := net.Dialer{
		Timeout:         time.Second,
		KeepAliveConfig: net.KeepAliveConfig{Enable: true, Idle: 2 * time.Second, Interval: time.Second, Count: 3},
	}
	transport.DialContext = func(ctx context.Context, network, _ string) (net.Conn, error) {
		tasks := w.Tasks()
		if len(tasks) == 0 {
			return nil, errors.New("no server runs")
		}
		return dialer.DialContext(ctx, network, tasks[rand.IntN(len(tasks))].IPv4+":8501")
	}
	client, err := api.NewClient(&api.Config{
		Address: "https://" + w.Config.DNSName + ":8501", Token: token,
		HttpClient: &http.Client{Transport: notSavedCounter{transport, &w.notSaved}, Timeout: time.Minute},
	})
	w.must(err)
	return client
}

type notSavedCounter struct {
	next  http.RoundTripper
	count *atomic.Int64
}

func (c notSavedCounter) RoundTrip(request *http.Request) (*http.Response, error) {
	response, err := c.next.RoundTrip(request)
	if err == nil && response.Header.Get(apiclient.ReasonHeader) == string(reason.NotSaved) {
		c.count.Add(1)
	}
	return response, err
}

// writer writes objects of one kind.
type writer struct {
	*writers
	client  *api.Client
	rand    *rand.Rand
	created []string // IDs of the objects with one acknowledged write
	links   int      // attempts to extend a chain
}

// createOrChange creates an object, or makes the second and last write of an earlier one.
func (w *writer) createOrChange(create func(id string) (acknowledged bool), change func(id string)) {
	if len(w.created) == 0 || w.rand.IntN(5) < 3 {
		id := uuid.New()
		if create(id) {
			w.created = append(w.created, id)
		}
		return
	}
	i := w.rand.IntN(len(w.created))
	change(w.created[i])
	w.created = slices.Delete(w.created, i, i+1)
}

func (w *writers) putKey(client *api.Client, name, value string) bool {
	return w.ledger.write(value, func() error {
		_, err := client.KV().Put(&api.KVPair{Key: ledgerPrefix + name, Value: []byte(value)}, nil)
		return err
	}, name)
}

func (w *writer) writeKey() {
	w.createOrChange(func(id string) bool { return w.putKey(w.client, "key/"+id, "first") }, func(id string) {
		if w.rand.IntN(2) == 0 {
			w.putKey(w.client, "key/"+id, "second")
			return
		}
		w.ledger.write(absent, func() error {
			_, err := w.client.KV().Delete(ledgerPrefix+"key/"+id, nil)
			return err
		}, "key/"+id)
	})
}

var errRejected = errors.New("the servers have rejected the write")

// extendChain appends a link to the value of a key with check-and-set. Each link is an object, so a later one hides no loss.
func (w *writer) extendChain() {
	name := fmt.Sprint("chain/", w.links/chainLength)
	pair, _, err := w.client.KV().Get(ledgerPrefix+name, nil)
	if err != nil {
		return
	}
	if pair == nil {
		pair = &api.KVPair{Key: ledgerPrefix + name}
	}
	w.links++
	pair.Value = fmt.Append(pair.Value, " ", w.links)
	w.ledger.write(present, func() error {
		written, _, err := w.client.KV().CAS(pair, nil)
		if err == nil && !written {
			return errRejected
		}
		return err
	}, fmt.Sprint(name, "/", w.links))
}

func (w *writer) writeTransaction() {
	write := func(id string, verb api.KVOp, value string) bool {
		names := []string{"txn/" + id + "/a", "txn/" + id + "/b"}
		var ops api.TxnOps
		for _, name := range names {
			ops = append(ops, &api.TxnOp{KV: &api.KVTxnOp{Verb: verb, Key: ledgerPrefix + name, Value: []byte(value)}})
		}
		return w.ledger.write(value, func() error {
			written, _, _, err := w.client.Txn().Txn(ops, nil)
			if err == nil && !written {
				return errRejected
			}
			return err
		}, names...)
	}
	w.createOrChange(func(id string) bool { return write(id, api.KVCAS, "first") }, func(id string) { write(id, api.KVDelete, absent) })
}

func (w *writer) writeToken() {
	w.createOrChange(func(id string) bool {
		return w.ledger.write(present, func() error {
			_, _, err := w.client.ACL().TokenCreate(&api.ACLToken{AccessorID: id}, nil)
			return err
		}, "token/"+id)
	}, func(id string) {
		w.ledger.write(absent, func() error {
			_, err := w.client.ACL().TokenDelete(id, nil)
			return err
		}, "token/"+id)
	})
}

func (w *writer) writeIntention() {
	write := func(id string, action api.IntentionAction) bool {
		return w.ledger.write(string(action), func() error {
			_, err := w.client.Connect().IntentionUpsert(&api.Intention{SourceName: "web", DestinationName: id, Action: action}, nil)
			return err
		}, "intention/"+id)
	}
	w.createOrChange(func(id string) bool { return write(id, api.IntentionActionAllow) },
		func(id string) { write(id, api.IntentionActionDeny) })
}

// read returns the values of the stored objects, by their name in the ledger.
func (w *writers) read() (map[string]string, error) {
	consistent := &api.QueryOptions{RequireConsistent: true}
	pairs, _, err := w.client.KV().List(ledgerPrefix, consistent)
	if err != nil {
		return nil, err
	}
	tokens, _, err := w.client.ACL().TokenList(consistent)
	if err != nil {
		return nil, err
	}
	intentions, _, err := w.client.Connect().Intentions(consistent)
	if err != nil {
		return nil, err
	}

	values := map[string]string{}
	for _, pair := range pairs {
		name := strings.TrimPrefix(pair.Key, ledgerPrefix)
		values[name] = string(pair.Value)
		if strings.HasPrefix(name, "chain/") {
			for link := range strings.FieldsSeq(values[name]) {
				values[name+"/"+link] = present
			}
		}
	}
	for _, token := range tokens {
		values["token/"+token.AccessorID] = present
	}
	for _, intention := range intentions {
		values["intention/"+intention.DestinationName] = string(intention.Action)
	}
	return values, nil
}

// expectLedger compares all stored objects with the ledger.
func (w *writers) expectLedger() {
	w.t.Helper()
	var values map[string]string
	var readAt time.Time
	w.Await("the stored objects", 0, func() (err error) {
		readAt = time.Now()
		values, err = w.read()
		return err
	})

	if lines := w.ledger.violations(values, readAt); len(lines) > 0 {
		w.t.Errorf("SAFETY: %d objects lack an acknowledged write, or have one from before a restore:\n%s",
			len(lines), strings.Join(lines[:min(len(lines), 20)], "\n"))
	}
	for name, value := range values {
		directory, isTransaction := strings.CutPrefix(strings.TrimRight(name, "ab"), "txn/")
		if isTransaction && values["txn/"+directory+"a"] != values["txn/"+directory+"b"] {
			w.t.Errorf("SAFETY: %s is %q, but the other key of its transaction is not", name, value)
		}
	}
}

// awaitWriters waits until each writer has got a further acknowledgement.
func (w *writers) awaitWriters() {
	w.t.Helper()
	before := w.ledger.count(acknowledged)
	w.Await("a write of each kind", 0, func() error {
		now := w.ledger.count(acknowledged)
		for kind := range writerKinds {
			if now[kind] <= before[kind] {
				return fmt.Errorf("no %s was acknowledged", kind)
			}
		}
		return nil
	})
}

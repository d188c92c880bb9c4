// Package watch runs blocking queries for objects in the catalog, the KV store or an agent, and calls a handler after
// each change.
package watch

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/logging"
)

// Query selects the object to watch.
type Query struct {
	Type        string // one of Types
	Key         string // for type key
	Prefix      string // for type keyprefix
	Service     string // for types service, checks and connect_leaf
	ServiceID   string // for type agent_service
	Tags        []string
	PassingOnly bool
	State       string // for type checks
	Name        string // for type event; default is any event
	Filter      string
	Stale       bool
	Datacenter  string         // default is that of the client
	Token       logging.Secret // default is that of the client
}

// Types are the types of a Query.
var Types = []string{
	"key", "keyprefix", "services", "nodes", "service", "checks", "event", "connect_roots", "connect_leaf", "agent_service",
}

// Change is the new state of the watched object.
type Change struct {
	Index uint64 // 0 for agent_service, which has a Hash instead
	Hash  string // for agent_service
	Value any    // in the JSON format of the API; nil for a missing key
}

// Validate returns an error for missing parameters, with the same text as Consul.
func (q Query) Validate() error {
	need := func(value, what string) error {
		if value == "" {
			return fmt.Errorf("Must specify a single %s to watch", what)
		}
		return nil
	}
	switch q.Type {
	case "":
		return errors.New("Watch type must be specified")
	case "key":
		return need(q.Key, "key")
	case "keyprefix":
		return need(q.Prefix, "prefix")
	case "service", "connect_leaf":
		return need(q.Service, "service")
	case "agent_service":
		return need(q.ServiceID, "service ID")
	case "checks":
		if q.Service != "" && q.State != "" {
			return errors.New("Cannot specify service and state at the same time")
		}
		return nil
	case "services", "nodes", "event", "connect_roots":
		return nil
	}
	return fmt.Errorf("Unsupported watch type: %s", q.Type)
}

// Once returns the current state without waiting for a change.
func (q Query) Once(ctx context.Context, client *api.Client) (Change, error) {
	return q.send(client, q.options(ctx))
}

const (
	firstWait = time.Second // delay after an error
	lastWait  = 3 * time.Minute
)

// Run calls handle with the current state and after each change, until ctx ends. Calls are sequential. It logs errors
// and retries.
func (q Query) Run(ctx context.Context, client *api.Client, log *slog.Logger, handle func(Change)) {
	var last Change
	seen, pause := false, backoff.Backoff{First: firstWait, Last: lastWait}
	for ctx.Err() == nil {
		o := q.options(ctx)
		o.WaitIndex, o.WaitHash = last.Index, last.Hash
		now, err := q.send(client, o)
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			wait := pause.Next()
			log.Error("watch failed", "type", q.Type, "error", err, "retry", wait.Round(time.Millisecond))
			last.Index, last.Hash = 0, ""
			backoff.For(ctx, wait)
			continue
		}
		pause.Reset()
		if now.Index < last.Index && q.Type != "event" { // the index of an event is computed from its ID
			now.Index = 0 // the servers were restored from a snapshot, so the index starts again
		}
		if value, another := changedValue(last.Value, now.Value); another || !seen {
			handle(Change{Index: now.Index, Hash: now.Hash, Value: value})
		}
		last, seen = now, true
		if last.Index == 0 && last.Hash == "" {
			backoff.For(ctx, firstWait) // the next query does not block
		}
	}
}

// changedValue returns the value for the handler, and whether it has changed. For a list of events, it returns only the events
// that are not in the previous response.
func changedValue(last, now any) (value any, another bool) {
	events, ok := now.([]*api.UserEvent)
	if !ok {
		return now, !reflect.DeepEqual(now, last)
	}
	known, _ := last.([]*api.UserEvent)
	fresh := slices.DeleteFunc(slices.Clone(events), func(e *api.UserEvent) bool {
		return slices.ContainsFunc(known, func(k *api.UserEvent) bool { return k.ID == e.ID })
	})
	return fresh, len(fresh) > 0
}

func (q Query) options(ctx context.Context) *api.QueryOptions {
	o := &api.QueryOptions{AllowStale: q.Stale, Filter: q.Filter, Datacenter: q.Datacenter, Token: q.Token.Reveal()}
	return o.WithContext(ctx)
}

// send sends the query. It blocks until a change if o has a wait index.
func (q Query) send(client *api.Client, o *api.QueryOptions) (Change, error) {
	value, meta, err := q.value(client, o)
	if err != nil {
		return Change{}, err
	}
	return Change{Index: meta.LastIndex, Hash: meta.LastContentHash, Value: value}, nil
}

func (q Query) value(client *api.Client, o *api.QueryOptions) (any, *api.QueryMeta, error) {
	switch q.Type {
	case "key":
		pair, meta, err := client.KV().Get(q.Key, o)
		if pair == nil {
			return nil, meta, err
		}
		return pair, meta, err
	case "keyprefix":
		return untyped(client.KV().List(q.Prefix, o))
	case "services":
		return untyped(client.Catalog().Services(o))
	case "nodes":
		return untyped(client.Catalog().Nodes(o))
	case "service":
		return untyped(client.Health().ServiceMultipleTags(q.Service, q.Tags, q.PassingOnly, o))
	case "checks":
		if q.Service != "" {
			return untyped(client.Health().Checks(q.Service, o))
		}
		state := q.State
		if state == "" {
			state = api.HealthAny
		}
		return untyped(client.Health().State(state, o))
	case "event":
		return untyped(client.Event().List(q.Name, o))
	case "connect_roots":
		return untyped(client.Agent().ConnectCARoots(o))
	case "connect_leaf":
		return untyped(client.Agent().ConnectCALeaf(q.Service, o))
	case "agent_service":
		return untyped(client.Agent().Service(q.ServiceID, o))
	}
	return nil, nil, fmt.Errorf("Unsupported watch type: %s", q.Type)
}

// untyped converts the typed result of the client to any.
func untyped[T any](value T, meta *api.QueryMeta, err error) (any, *api.QueryMeta, error) {
	return value, meta, err
}

// Describe returns the type and the parameters of the query for logs.
func (q Query) Describe() string {
	words := []string{q.Type}
	for _, w := range []string{q.Key, q.Prefix, q.Service, q.ServiceID, q.State, q.Name} {
		if w != "" {
			words = append(words, w)
		}
	}
	return strings.Join(words, " ")
}

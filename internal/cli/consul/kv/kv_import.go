package kv

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/command"
	kvmodel "github.com/lictor/lictor/internal/model/kv"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Limits of a transaction.
const (
	txnOps       = 64        // that of older releases of Consul
	txnBytes     = 512 << 10 // the default of limits.txn_max_req_len
	txnNameBytes = 40 << 10  // of keys and scopes, so that the audit event has all of them
)

// probeAfter is the number of single writes after which an import checks the size of its largest value.
const probeAfter = 16

// importer writes pairs in their order, with the results of one PUT for each, but in transactions: managed servers take up to 300 ms
// for a request that writes. A pair that a PUT could reject is written by one, so the errors are the same too.
type importer struct {
	client   *api.Client
	out      io.Writer
	defaults tenancy.Scope // of the environment, which the client sends in the query unless a request has another

	maxBytes int // of a transaction; it falls with each rejected one
	singles  int // counts the PUTs

	// What the servers have accepted in a PUT. Transactions ignore limits.kv_max_value_size, and in Consul's community edition
	// also namespaces and partitions.
	valueBytes           int
	namespace, partition bool
}

func newImporter(client *api.Client, out io.Writer, defaults tenancy.Scope) *importer {
	return &importer{client: client, out: out, defaults: defaults, maxBytes: txnBytes, valueBytes: -1}
}

// write stops at the first pair that fails.
func (i *importer) write(ctx context.Context, pairs []*api.KVPair) error {
	for len(pairs) > 0 {
		ops, size := i.nextTxn(pairs)
		written := pairs[:max(len(ops), 1)]

		var err error
		if len(ops) < 2 {
			err = i.put(ctx, pairs)
		} else if err = i.txn(ctx, ops, written); isRejection(err) {
			i.maxBytes = size / 2 // until the transactions fit the servers' limits, or the pair that fails is alone
			continue
		}
		if err != nil {
			return command.Errorf("Error! Failed writing data for key %s: %w", pairs[0].Key, err)
		}

		for _, pair := range written {
			command.Fprintf(i.out, "Imported: %s\n", pair.Key)
		}
		pairs = pairs[len(written):]
	}
	return nil
}

// isRejection reports whether nothing was written. After other errors that is unknown, so the write must not be sent again.
func isRejection(err error) bool {
	response, ok := errors.AsType[api.StatusError](err)
	return ok && response.Code >= http.StatusBadRequest && response.Code < http.StatusInternalServerError
}

// nextTxn returns the operations for as many of the first pairs as fit a transaction, and the size of its body.
func (i *importer) nextTxn(pairs []*api.KVPair) (ops []json.RawMessage, size int) {
	size = len("[]\n")
	nameBytes := 0
	for _, p := range pairs[:min(len(pairs), txnOps)] {
		if i.needsPut(p) || i.queryScope(p) != i.queryScope(pairs[0]) {
			break
		}
		set := api.KVTxnOp{Verb: api.KVSet, Key: p.Key, Value: p.Value, Flags: p.Flags, Namespace: p.Namespace, Partition: p.Partition}
		op, _ := json.Marshal(struct{ KV api.KVTxnOp }{set}) // these types always encode
		names, _ := json.Marshal([]string{string(set.Verb), p.Partition, p.Namespace, p.Key})
		nameBytes += len(names)
		if size+len(op) > i.maxBytes || nameBytes > txnNameBytes {
			break
		}
		ops = append(ops, op)
		size += len(op) + len(",")
	}
	return ops, size
}

// needsPut reports whether a transaction could accept a pair that a PUT rejects.
func (i *importer) needsPut(p *api.KVPair) bool {
	untried := len(p.Value) > i.valueBytes || p.Namespace != "" && !i.namespace || p.Partition != "" && !i.partition
	return untried || !isPlainKey(p.Key)
}

// isPlainKey reports whether a key means the same in the path of a URL as in JSON, and is valid with any settings.
func isPlainKey(key string) bool {
	printable := utf8.ValidString(key) && !strings.ContainsFunc(key, func(c rune) bool { return !unicode.IsPrint(c) })
	return key != "" && printable && !strings.Contains("/"+key, "//") && kvmodel.CheckKey(key) == nil
}

// queryScope returns the scope in the query of a transaction with p. It is empty where possible, so that the operations can differ in it.
func (i *importer) queryScope(p *api.KVPair) (scope tenancy.Scope) {
	if i.defaults.Namespace != "" {
		scope.Namespace = p.Namespace
	}
	if i.defaults.Partition != "" {
		scope.Partition = p.Partition
	}
	return scope
}

func (i *importer) txn(ctx context.Context, ops []json.RawMessage, pairs []*api.KVPair) error {
	scope := i.queryScope(pairs[0])
	options := &api.WriteOptions{Namespace: scope.Namespace, Partition: scope.Partition}
	if _, err := i.client.Raw().Write("/v1/txn", ops, nil, options.WithContext(ctx)); err != nil { // the error of Txn lacks the status
		return fmt.Errorf("in a transaction with the keys up to %s: %w", pairs[len(pairs)-1].Key, err)
	}
	return nil
}

// put writes the first pair.
func (i *importer) put(ctx context.Context, pairs []*api.KVPair) error {
	p := pairs[0]
	if _, err := i.client.KV().Put(p, optionsOf(ctx, p)); err != nil {
		return err
	}
	i.valueBytes = max(i.valueBytes, len(p.Value))
	i.namespace = i.namespace || p.Namespace != ""
	i.partition = i.partition || p.Partition != ""

	i.singles++
	if i.singles == probeAfter {
		i.probeSize(ctx, pairs)
	}
	return nil
}

// probeSize sends the largest value with a check-and-set that cannot succeed. Otherwise values of rising size would each need a PUT.
func (i *importer) probeSize(ctx context.Context, pairs []*api.KVPair) {
	largest := *slices.MaxFunc(pairs, func(a, b *api.KVPair) int { return cmp.Compare(len(a.Value), len(b.Value)) })
	if len(largest.Value) <= i.valueBytes || !isPlainKey(largest.Key) {
		return
	}
	largest.ModifyIndex = math.MaxUint64
	if _, _, err := i.client.KV().CAS(&largest, optionsOf(ctx, &largest)); err == nil { // the pair's own PUT reports an error
		i.valueBytes = len(largest.Value)
	}
}

func optionsOf(ctx context.Context, p *api.KVPair) *api.WriteOptions {
	return (&api.WriteOptions{Namespace: p.Namespace, Partition: p.Partition}).WithContext(ctx)
}

package kvapi

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/mesh/envoyvalidate"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/kv"
	"github.com/lictor/lictor/internal/model/reason"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// maxTxnOps is how many operations a transaction may have.
const maxTxnOps = 128

const parseFailed = "Failed to parse body"

func (a *API) txnRoutes() []httpserver.Route {
	const permission = "key:write, node:write, service:write, session:write"
	route := httpserver.Put("/v1/txn", httpserver.OnLeader, permission, "txn", a.txn, httpserver.TxnBody).Ignoring(
		// The verbs with cas use ModifyIndex.
		httpserver.Fields("Node.Node", "CreateIndex", "PeerName"),
		httpserver.Fields("Service.Service", "CreateIndex", "PeerName", "ContentHash", "Datacenter"),
		httpserver.Fields("Check.Check", "CreateIndex", "PeerName", "ServiceName", "ServiceTags", "Definition.SessionName"),
		httpserver.Indexes("Session.Session", "Name", "Node", "LockDelay", "Behavior", "TTL", "Checks", "NodeChecks", "ServiceChecks",
			"Datacenter"),
	)
	route.ReadOnly = readsOnly
	return []httpserver.Route{route}
}

// readsOnly is TxnRequest.ReadOnly for a body. It validates nothing.
func readsOnly(body []byte) bool {
	var ops []struct{ KV, Node, Service, Check, Session *struct{ Verb kv.Verb } }
	if json.Unmarshal(body, &ops) != nil {
		return false
	}
	for _, op := range ops {
		catalogOp := cmp.Or(op.Node, op.Service, op.Check)
		if op.Session != nil || op.KV != nil && !op.KV.Verb.Reads() || catalogOp != nil && catalogOp.Verb != kv.Get {
			return false
		}
	}
	return true
}

// txnOp is an operation in a request: exactly one field is set.
type txnOp struct {
	KV      *txnKV
	Node    *txnNode
	Service *txnService
	Check   *txnCheck
	Session *txnSession
}

type txnKV struct {
	Verb    kv.Verb
	Key     string
	Value   []byte
	Flags   uint64
	Index   uint64
	Session string
	tenancy.Scope
}

type txnNode struct {
	Verb kv.Verb
	Node struct {
		catalog.Node
		PeerName string
	}
}

type txnService struct {
	Verb    kv.Verb
	Node    string
	Service catalog.SentService
}

type txnCheck struct {
	Verb  kv.Verb
	Check catalog.SentCheck
}

type txnSession struct {
	Verb    kv.Verb
	Session sessionBody
}

// txn handles PUT /v1/txn.
func (a *API) txn(r *httpserver.Request) (any, error) {
	var body []txnOp
	if err := r.Decode(parseFailed, &body); err != nil {
		return nil, err
	}
	if len(body) > maxTxnOps {
		return nil, &httpserver.StatusError{Code: http.StatusRequestEntityTooLarge, Text: fmt.Sprintf("Transaction contains too many operations (%d > %d)", len(body), maxTxnOps)}
	}
	req := TxnRequest{Ops: make([]fsm.TxnOp, len(body)), Read: r.Read}
	req.Stale, req.Consistent = r.Query.Has("stale"), r.Query.Has("consistent")
	if req.Stale && req.Consistent {
		return nil, errs.New(errs.Invalid, "Cannot specify ?stale with ?consistent, conflicting semantics.")
	}
	for i := range body {
		var err error
		if req.Ops[i], err = body[i].op(r); err != nil {
			return nil, err
		}
	}
	r.NoWait = req.ReadOnly() || req.writesOnlyCatalog() && r.IsRepeated()
	results, meta, err := a.Txns.Run(r.Context(), r.Caller, req)
	var failure *fsm.TxnFailure
	answer := httpserver.Object{{Name: "Results", Value: httpserver.ListOf(results, newTxnResult)}, {Name: "Errors"}}
	if errors.As(err, &failure) {
		answer = httpserver.Object{{Name: "Results"}, {Name: "Errors", Value: failure.Errors}}
	} else if err != nil {
		return nil, err
	}
	if req.ReadOnly() {
		r.Meta, answer = &meta, append(answer, readMembers(meta, req.Read)...)
	}
	if failure != nil {
		reason.SetHeaders(r.Reply, http.StatusConflict, failure.Errors[0].Err)
		return httpserver.WithStatus{Code: http.StatusConflict, Body: answer}, nil
	}
	for i, op := range req.Ops {
		if op.Service == nil || op.Service.Verb != kv.Set && op.Service.Verb != kv.CAS {
			continue
		}
		if err := envoyvalidate.Registration(&op.Service.Service.Service); err != nil {
			r.Warn([]string{fmt.Sprintf("operation %d: %v", i, err)})
		}
	}
	return answer, nil
}

// op returns the operation with its scope.
func (o *txnOp) op(r *httpserver.Request) (fsm.TxnOp, error) {
	out, set := fsm.TxnOp{}, 0
	var at *tenancy.Scope
	if b := o.KV; b != nil {
		out.KV = &fsm.KVOp{Verb: b.Verb, Index: b.Index, Pair: kv.Pair{
			Key: b.Key, Value: b.Value, Flags: b.Flags, Session: b.Session, Scope: b.Scope,
		}}
		at, set = &out.KV.Pair.Scope, set+1
	}
	if b := o.Node; b != nil {
		out.Node = &fsm.NodeOp{Verb: b.Verb, Node: b.Node.Node}
		out.Node.Node.ID = strings.ToLower(b.Node.ID)
		at, set = &out.Node.Node.Scope, set+1
	}
	if b := o.Service; b != nil {
		out.Service = &fsm.ServiceOp{Verb: b.Verb, Service: catalog.Instance{Node: b.Node, Service: b.Service.Service}}
		at, set = &out.Service.Service.Scope, set+1
	}
	if b := o.Check; b != nil {
		out.Check = &fsm.CheckOp{Verb: b.Verb, Check: b.Check.ToCheck()}
		out.Check.Check.ModifyIndex = b.Check.ModifyIndex
		at, set = &out.Check.Check.Scope, set+1
	}
	if b := o.Session; b != nil {
		if b.Verb != kv.Delete {
			return out, errs.Errorf(errs.Invalid, "unknown Session operation: %s", b.Verb)
		}
		out.Session = &fsm.SessionDestroy{Scope: b.Session.Scope, ID: strings.ToLower(b.Session.ID)}
		at, set = &out.Session.Scope, set+1
	}
	if set != 1 {
		return out, errs.Errorf(errs.Invalid, "%s: an operation must be exactly one of KV, Node, Service, Check or Session", parseFailed)
	}
	if err := r.BodyScope(at); err != nil {
		return out, err
	}
	if out.Node != nil {
		*at = at.PartitionRoot()
	}
	return out, nil
}

// readMembers returns the additional members of the response to a read-only transaction.
func readMembers(m operation.Meta, read operation.Read) httpserver.Object {
	return httpserver.Object{
		{Name: "Index", Value: m.Index}, {Name: "LastContact", Value: m.LastContact}, {Name: "KnownLeader", Value: m.KnownLeader},
		{Name: "ConsistencyLevel", Value: httpserver.Consistency(read)}, {Name: "NotModified", Value: false}, {Name: "Backend", Value: 0},
		{Name: "ResultsFilteredByACLs", Value: m.FilteredByACLs},
	}
}

// txnResult is the result of an operation as the API returns it. One field is set.
type txnResult struct {
	KV      *apiPair            `json:",omitempty"`
	Node    *catalog.APINode    `json:",omitempty"`
	Service *catalog.APIService `json:",omitempty"`
	Check   *catalog.APICheck   `json:",omitempty"`
}

func newTxnResult(r fsm.TxnResult) txnResult {
	switch {
	case r.KV != nil:
		return txnResult{KV: newAPIPair(r.KV)}
	case r.Node != nil:
		return txnResult{Node: r.Node.API()}
	case r.Service != nil:
		return txnResult{Service: r.Service.API()}
	}
	check := r.Check.API()
	if len(check.ServiceTags) == 0 {
		check.ServiceTags = nil // null, unlike in other responses
	}
	return txnResult{Check: check}
}

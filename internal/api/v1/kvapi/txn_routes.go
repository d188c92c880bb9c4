package kvapi

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/jsonappend"
	"github.com/lictor/lictor/internal/mesh/envoyvalidate"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/kv"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// maxTxnOps is how many operations a transaction may have.
const maxTxnOps = 128

const parseFailed = "Failed to parse body"

func (a *API) txnRoutes() []httpserver.Route {
	const permission = "key:write, node:write, service:write, session:write"
	route := httpserver.Put("/v1/txn", httpserver.OnLeader, permission, "txn", a.txn, httpserver.TxnBody)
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
	results, meta, err := a.Txns.Run(r.Context(), r.Caller, req)
	answer := txnAnswer{results: results}
	if failure := (*fsm.TxnFailure)(nil); errors.As(err, &failure) {
		answer.errors = failure.Errors
	} else if err != nil {
		return nil, err
	}
	if req.ReadOnly() {
		r.Meta, answer.meta, answer.read = &meta, &meta, req.Read
	}
	if answer.errors != nil {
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

// txnAnswer is the outcome of a transaction.
type txnAnswer struct {
	results []fsm.TxnResult
	errors  []fsm.TxnError  // of a failed transaction
	meta    *operation.Meta // of a read-only transaction
	read    operation.Read
}

func (t txnAnswer) AppendJSON(b []byte, part httpserver.FlushFunc) ([]byte, error) {
	b = append(b, `{"Results":`...)
	var err error
	if t.errors != nil {
		b = append(b, "null"...)
	} else if b, err = httpserver.AppendList(b, t.results, part, appendResult); err != nil {
		return nil, err
	}
	list, err := json.Marshal(t.errors)
	if err != nil {
		return nil, err
	}
	b = append(append(b, `,"Errors":`...), list...)
	if m := t.meta; m != nil {
		b = strconv.AppendUint(append(b, `,"Index":`...), m.Index, 10)
		b = strconv.AppendInt(append(b, `,"LastContact":`...), int64(m.LastContact), 10)
		b = strconv.AppendBool(append(b, `,"KnownLeader":`...), m.KnownLeader)
		b = jsonappend.String(append(b, `,"ConsistencyLevel":`...), httpserver.Consistency(t.read))
		b = strconv.AppendBool(append(b, `,"NotModified":false,"Backend":0,"ResultsFilteredByACLs":`...), m.FilteredByACLs)
	}
	return append(b, '}'), nil
}

func appendResult(b []byte, r fsm.TxnResult) ([]byte, error) {
	var err error
	switch {
	case r.KV != nil:
		b = appendPair(append(b, `{"KV":`...), r.KV)
	case r.Node != nil:
		b = catalog.AppendNode(append(b, `{"Node":`...), r.Node)
	case r.Service != nil:
		b, err = catalog.AppendService(append(b, `{"Service":`...), &r.Service.Service)
	default:
		b, err = catalog.AppendCheckWith(append(b, `{"Check":`...), r.Check, appendStringsOrNull)
	}
	return append(b, '}'), err
}

// appendStringsOrNull shows a check without tags as transactions do.
func appendStringsOrNull(b []byte, list []string) []byte {
	if len(list) == 0 {
		return append(b, "null"...)
	}
	return jsonappend.Strings(b, list)
}

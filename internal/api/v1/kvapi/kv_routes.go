package kvapi

import (
	"net/http"
	"strconv"
	"unicode"
	"unicode/utf8"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/kv"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func (a *API) kvRoutes() []httpserver.Route {
	return []httpserver.Route{
		httpserver.Get("/v1/kv/{key...}", httpserver.OnServer, "key:read", "kv.read", a.kvGet, httpserver.AnyNamespace, httpserver.LockRead),
		httpserver.Put("/v1/kv/{key...}", httpserver.OnLeader, "key:write", "kv.write", a.kvPut, httpserver.KVBody),
		httpserver.Delete("/v1/kv/{key...}", httpserver.OnLeader, "key:write", "kv.delete", a.kvDelete),
	}
}

var (
	errNoKey       = errs.New(errs.Invalid, "Missing key name")
	errUnprintable = &httpserver.StatusError{Code: http.StatusBadRequest, Text: ""}
	errEmpty       = &httpserver.StatusError{Code: http.StatusNotFound, Text: ""}
)

// keyOf returns the key in the path; it may be empty. Slashes and dots have no special meaning, and escaped characters
// are part of the key.
func (a *API) keyOf(r *httpserver.Request) (string, error) {
	key := r.PathValue("key")
	if a.AllowUnprintable {
		return key, nil
	}
	for i := 0; i < len(key); {
		c, size := utf8.DecodeRuneInString(key[i:])
		if !unicode.IsPrint(c) || c == utf8.RuneError && size == 1 {
			return "", errUnprintable
		}
		i += size
	}
	return key, nil
}

// kvGet handles GET /v1/kv/:key.
func (a *API) kvGet(r *httpserver.Request) (any, error) {
	key, err := a.keyOf(r)
	if err != nil {
		return nil, err
	}
	req := KVRead{Scope: r.Scope, Key: key, Read: r.Read}
	switch {
	case r.Query.Has("keys"):
		return a.kvKeys(r, req)
	case r.Query.Has("recurse"):
		list, meta, err := a.KVs.List(r.Context(), r.Caller, req)
		if err != nil {
			return nil, err
		}
		return foundKey(r, httpserver.ListOf(list, newAPIPair), meta.Meta, len(list) > 0)
	case key == "":
		return nil, errNoKey
	case r.Scope.Namespace == tenancy.Wildcard:
		return nil, errs.Errorf(errs.Invalid, "Invalid namespace %q: wildcard is not allowed", tenancy.Wildcard)
	}
	p, meta, err := a.KVs.Get(r.Context(), r.Caller, req)
	if err != nil {
		return nil, err
	}
	if p != nil && r.Query.Has("raw") {
		r.Reply.Set("Content-Security-Policy", "sandbox")
		return foundKey(r, httpserver.Document{ContentType: "text/plain", Text: string(p.Value)}, meta, true)
	}
	return foundKey(r, httpserver.ListOf([]*kv.Pair{p}, newAPIPair), meta, p != nil)
}

// kvKeys handles GET /v1/kv/:key?keys. An empty list is a 404 only if the prefix is not empty and the caller may read all of
// its keys.
func (a *API) kvKeys(r *httpserver.Request, req KVRead) (any, error) {
	page, err := r.Page()
	if err != nil {
		return nil, err
	}
	var keys []string
	var meta KVMeta
	if separator := r.Query.Get("separator"); page == (operation.Page{}) {
		keys, meta, err = a.KVs.Keys(r.Context(), r.Caller, req, separator)
	} else {
		keys, meta, err = a.KVs.Part(r.Context(), r.Caller, req, separator, page)
	}
	if err != nil {
		return nil, err
	}
	return foundKey(r, keys, meta.Meta, len(keys) > 0 || meta.Hidden || req.Key == "")
}

// foundKey returns v, or 404 if nothing was found, with the headers for a blocking query.
func foundKey(r *httpserver.Request, v any, m operation.Meta, found bool) (any, error) {
	r.Meta = &m
	if !found {
		return nil, errEmpty
	}
	return v, nil
}

// kvPut handles PUT /v1/kv/:key.
func (a *API) kvPut(r *httpserver.Request) (any, error) {
	op, err := a.kvOp(r, "acquire", "release", "cas")
	if err != nil {
		return nil, err
	}
	op.Verb = kv.Set
	switch {
	case op.Pair.Key == "":
		return nil, errNoKey
	case r.Query.Has("cas"):
		op.Verb = kv.CAS
	case r.Query.Has("acquire"):
		op.Verb, op.Pair.Session = kv.Lock, r.Query.Get("acquire")
	case r.Query.Has("release"):
		op.Verb, op.Pair.Session = kv.Unlock, r.Query.Get("release")
	}
	if op.Pair.Value, err = r.ReadBody(); err != nil {
		return nil, err
	}
	if op.Verb == kv.Lock && a.KVs.Bucket != nil {
		return a.acquireSaved(r, op)
	}
	return a.KVs.Write(r.Context(), r.Caller, op)
}

// kvDelete handles DELETE /v1/kv/:key.
func (a *API) kvDelete(r *httpserver.Request) (any, error) {
	op, err := a.kvOp(r, "recurse", "cas")
	if err != nil {
		return nil, err
	}
	op.Verb = kv.Delete
	switch {
	case r.Query.Has("recurse"):
		op.Verb = kv.DeleteTree
	case op.Pair.Key == "":
		return nil, errNoKey
	case r.Query.Has("cas"):
		op.Verb = kv.DeleteCAS
	}
	return a.KVs.Write(r.Context(), r.Caller, op)
}

// kvOp returns the operation in the path and query; only one of the exclusive parameters is allowed.
func (a *API) kvOp(r *httpserver.Request, exclusive ...string) (op fsm.KVOp, err error) {
	op.Pair.Scope = r.Scope
	if op.Pair.Key, err = a.keyOf(r); err != nil {
		return op, err
	}
	n := 0
	for _, name := range exclusive {
		if r.Query.Has(name) {
			n++
		}
	}
	if n > 1 {
		return op, errs.Errorf(errs.Invalid, "Conflicting flags: %s; these query parameters cannot be combined", r.URL.RawQuery)
	}
	for name, to := range map[string]*uint64{"cas": &op.Index, "flags": &op.Pair.Flags} {
		if !r.Query.Has(name) {
			continue
		}
		if *to, err = strconv.ParseUint(r.Query.Get(name), 10, 64); err != nil {
			return op, errs.Errorf(errs.Invalid, "%w", err)
		}
	}
	return op, nil
}

// apiPair is a pair as the API returns it.
type apiPair struct {
	LockIndex uint64
	Key       string
	Flags     uint64
	Value     []byte // null if it is empty
	Session   string `json:",omitempty"`
	tenancy.Trailer
}

func newAPIPair(p *kv.Pair) *apiPair {
	out := &apiPair{p.LockIndex, p.Key, p.Flags, p.Value, p.Session, tenancy.NewTrailer(p.Scope, p.CreateIndex, p.ModifyIndex)}
	if len(p.Value) == 0 {
		out.Value = nil
	}
	return out
}

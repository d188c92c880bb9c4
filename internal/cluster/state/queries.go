package state

import (
	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/cluster/state/store"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Query is a prepared query: a search for instances of a service that is executed by its ID or name. Queries belong to
// the datacenter, not to a namespace. The API has the same type.
type Query struct {
	ID          string
	Name        string         // in any case; "" is none, or for a template every name
	Session     string         // a session of the default namespace; the query is deleted when the session ends; "" is none
	Token       logging.Secret // used for the execution; "" uses the token of the caller
	Template    QueryTemplate
	Service     QueryService
	DNS         QueryDNS
	CreateIndex uint64
	ModifyIndex uint64
}

// QueryTemplate makes a query match every name that begins with the query's name. The texts of Service may have
// placeholders.
type QueryTemplate struct {
	Type            string // "name_prefix_match", or "" for a query without a template
	Regexp          string
	RemoveEmptyTags bool
}

// QueryService selects instances. Lists and maps are nil if the client sent none.
type QueryService struct {
	Service        string
	SamenessGroup  string `json:",omitempty"`
	Namespace      string `json:",omitempty"`
	Partition      string `json:",omitempty"`
	Failover       QueryFailover
	OnlyPassing    bool
	IgnoreCheckIDs []string
	Near           string
	Tags           []string // a tag after "!" is excluded
	NodeMeta       map[string]string
	ServiceMeta    map[string]string
	Connect        bool
}

// QueryFailover lists the datacenters and peers to search if there is no healthy instance.
type QueryFailover struct {
	NearestN    int
	Datacenters []string
	Targets     []QueryTarget
}

// QueryTarget is a datacenter or peer to search.
type QueryTarget struct {
	Peer       string
	Datacenter string
	Partition  string `json:",omitempty"`
	Namespace  string `json:",omitempty"`
}

// QueryDNS configures DNS responses.
type QueryDNS struct{ TTL string }

// Named reports whether the query is found by name and is protected by ACL rules for this name. The ID of any other
// query is a secret.
func (q *Query) Named() bool { return q.Name != "" || q.Template.Type != "" }

func queryAt(q *Query) (tenancy.Scope, string) { return tenancy.Default, q.ID }

var (
	queriesByName = store.Unique("name", func(q *Query, add func(tenancy.Scope, string)) {
		if q.Named() {
			add(store.Global, fold(q.Name))
		}
	})
	queriesBySession = store.Many("session", func(q *Query, add func(tenancy.Scope, string)) {
		if q.Session != "" {
			add(tenancy.Default, q.Session)
		}
	})

	queries = stored(113, &resource[Query]{
		at:        queryAt,
		rows:      store.NewTable("prepared-queries", queryAt, queriesByName, queriesBySession),
		indexes:   func(q *Query) (*uint64, *uint64) { return &q.CreateIndex, &q.ModifyIndex },
		bySession: queriesBySession,
	})

	// TableQueries is the table of prepared queries.
	TableQueries = queries.table
)

// Query returns the prepared query with an ID.
func (tx *Tx) Query(ws memdb.WatchSet, id string) (*Query, error) {
	return queries.rows.Get(tx.db, ws, tenancy.Default, id)
}

// QueryByName returns the prepared query with exactly this name, in any case; "" returns the template for every name.
func (tx *Tx) QueryByName(ws memdb.WatchSet, name string) (*Query, error) {
	return queries.rows.One(tx.db, ws, queriesByName, store.Global, fold(name))
}

// Queries returns all prepared queries by ID.
func (tx *Tx) Queries(ws memdb.WatchSet) ([]*Query, error) {
	return queries.rows.List(tx.db, ws, tenancy.Default)
}

// PutQuery creates or replaces the prepared query with q's ID. It returns store.ErrDuplicateValue, with nothing
// changed, if another query has the same name.
func (tx *Tx) PutQuery(q Query) error { return queries.put(tx, q) }

// DeleteQuery removes a prepared query, if it exists.
func (tx *Tx) DeleteQuery(id string) error { return queries.remove(tx, tenancy.Default, id) }

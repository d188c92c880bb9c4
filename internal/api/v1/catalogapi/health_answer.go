package catalogapi

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"sync"

	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// HealthAnswer has the instances of a service with their health. It is shared by all requests with the same
// permissions, parameters and index: when a change wakes thousands of queries, the result is computed and encoded once.
// It is shared and read-only.
type HealthAnswer struct {
	Rows []catalog.ServiceHealth

	JSON Memo // of Rows
	Gzip Memo // of JSON

	once   sync.Once
	hidden bool // results were removed because of missing permissions
	err    error
}

// Memo caches an encoding of a shared answer.
type Memo struct {
	once sync.Once
	text []byte
	err  error
}

// Do returns the result of the first call's encode, which is read-only.
func (m *Memo) Do(encode func() ([]byte, error)) ([]byte, error) {
	m.once.Do(func() {
		m.err = errUnfinished
		m.text, m.err = encode()
	})
	return m.text, m.err
}

// errUnfinished remains as the error if the first caller has panicked.
var errUnfinished = errors.New("internal error while encoding the service health response: report this bug with the server's log")

// healthKey identifies an answer. The index is that of the last change of any part.
type healthKey struct {
	content    <-chan struct{}
	index      uint64
	authorizer *acl.Authorizer
	scope      tenancy.Scope
	name       string
	tags       string
	nodeMeta   string
	filter     string
	passing    bool
	connect    bool
	central    bool
	importer   string
}

// sharedAnswer returns the shared answer for v at index. Answers sorted by distance are not shared.
func (e *Catalog) sharedAnswer(v *view, index uint64) *HealthAnswer {
	if v.Near != "" {
		return &HealthAnswer{}
	}
	k := healthKey{
		content: v.tx.RestoredCh(), index: index, authorizer: v.caller.Authorizer,
		scope: v.Scope, name: v.Name, tags: joinKey(v.Tags), nodeMeta: joinKey(v.NodeMeta),
		filter: v.Filter, passing: v.Passing, connect: v.Connect, central: v.Central, importer: v.importingPartition(),
	}
	a, _ := e.answers.Get(k, func() (*HealthAnswer, error) { return &HealthAnswer{}, nil })
	return a
}

// joinKey returns different texts for different lists.
func joinKey(list []string) string {
	if len(list) == 0 {
		return ""
	}
	return strings.Join(list, "\x00") + "\x00"
}

// fill computes the answer if it is new.
func (a *HealthAnswer) fill(v *view) error {
	a.once.Do(func() {
		a.err = errUnfinished
		a.err = a.find(v)
		a.hidden = v.hidden
	})
	v.caller.Allowed(v.Scope, acl.ServiceRead, v.Name) // counts as the permission check of this request; the result is the same
	v.hidden = a.hidden
	return a.err
}

func (a *HealthAnswer) find(v *view) error {
	a.Rows = []catalog.ServiceHealth{}
	err := v.eachInstance(func(i *catalog.Instance, n *catalog.Node) error {
		checks, err := v.tx.InstanceChecks(nil, i)
		if err != nil || v.Passing && slices.ContainsFunc(checks, notPassing) {
			return err
		}
		row := catalog.ServiceHealth{Node: n, Service: &i.Service, Checks: v.shownChecks(checks)}
		if v.filter.All() || v.subset && i.Kind == catalog.KindTerminatingGateway || v.filter.Match(&row) {
			a.Rows = append(a.Rows, row)
		}
		return nil
	})
	return cmp.Or(err, v.filter.Err())
}

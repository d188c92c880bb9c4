package catalogapi

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"slices"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/filter"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
)

// ServiceHealth returns the instances of a service with their health, or with f.Connect the mesh endpoints. For an
// unknown service the result is empty.
func (e *Catalog) ServiceHealth(ctx context.Context, caller acl.Caller, f Find) (*HealthAnswer, operation.Meta, error) {
	return e.sortedHealth(ctx, caller, &f)
}

func (e *Catalog) sortedHealth(ctx context.Context, caller acl.Caller, f *Find) (out *HealthAnswer, meta operation.Meta, err error) {
	if f.SamenessGroup != "" {
		out, meta, err = e.groupHealth(ctx, caller, f)
	} else {
		out, meta, err = e.serviceHealth(ctx, caller, f)
	}
	if err == nil {
		sortByDistance(e, f, out.Rows, nodeOf)
	}
	return out, meta, err
}

func nodeOf(row catalog.ServiceHealth) string { return row.Node.Node }

// serviceHealth is ServiceHealth in the order of the catalog.
func (e *Catalog) serviceHealth(ctx context.Context, caller acl.Caller, f *Find) (*HealthAnswer, operation.Meta, error) {
	var out *HealthAnswer
	meta, err := e.query(ctx, caller, f, catalog.ServiceHealth{}, func(v *view, ws memdb.WatchSet) (uint64, error) {
		index, err := v.watchInstances(ws)
		if err != nil || ws != nil && f.MinIndex > 0 && index <= f.MinIndex {
			return index, err // while the query waits it should not keep an unused answer in memory
		}
		out = e.sharedAnswer(v, index)
		if err = out.fill(v); errors.Is(err, filter.ErrCanceled) && ctx.Err() == nil {
			out = &HealthAnswer{} // computed for another request that was canceled
			err = out.fill(v)
		}
		return index, err
	})
	return out, meta, err
}

// Instances is ServiceHealth for other packages, which may change the returned list. Instances in the same zone as
// want.From come first, then those in its region. Instances at equal distance are in random order.
func (e *Catalog) Instances(ctx context.Context, caller acl.Caller, want catalog.InstanceQuery, r operation.Read) ([]catalog.ServiceHealth, operation.Meta, error) {
	f := Find{Scope: want.Scope, Name: want.Service, Connect: want.Connect, Near: want.Near, AtAgent: want.AtAgent, Read: r}
	answer, meta, err := e.serviceHealth(ctx, caller, &f)
	if err != nil {
		return nil, meta, err
	}
	rows := slices.Clone(answer.Rows)
	rand.Shuffle(len(rows), func(i, j int) { rows[i], rows[j] = rows[j], rows[i] })
	sortByDistance(e, &f, rows, nodeOf)
	slices.SortStableFunc(rows, func(a, b catalog.ServiceHealth) int {
		return cmp.Compare(want.From.Distance(a.Location()), want.From.Distance(b.Location()))
	})
	return rows, meta, nil
}

func notPassing(c *catalog.Check) bool { return c.Status != catalog.Passing }

// NodeChecks returns the checks of a node, and of its instances in a namespace.
func (e *Catalog) NodeChecks(ctx context.Context, caller acl.Caller, f Find) ([]*catalog.Check, operation.Meta, error) {
	return e.checks(ctx, caller, f, func(v *view, ws memdb.WatchSet) ([]*catalog.Check, uint64, error) {
		n, index, err := v.node(ws)
		if err != nil || n == nil {
			return nil, index, err
		}
		rows, err := v.tx.NodeChecks(nil, f.Scope, n.Node)
		return rows, index, err
	})
}

// ServiceChecks returns the checks of a service's instances.
func (e *Catalog) ServiceChecks(ctx context.Context, caller acl.Caller, f Find) ([]*catalog.Check, operation.Meta, error) {
	return e.checks(ctx, caller, f, func(v *view, ws memdb.WatchSet) ([]*catalog.Check, uint64, error) {
		index, err := v.watchService(ws, f.Scope, v.readsService(f.Scope, f.Name))
		if err != nil {
			return nil, 0, err
		}
		rows, err := v.tx.ServiceChecks(nil, f.Scope, f.Name)
		return rows, index, err
	})
}

// ChecksInState returns the checks of a namespace with a status, or all checks with "any". "maintenance" finds the
// checks of maintenance mode. Any other status finds nothing.
func (e *Catalog) ChecksInState(ctx context.Context, caller acl.Caller, f Find) ([]*catalog.Check, operation.Meta, error) {
	status := f.Name
	if status == catalog.Maintenance {
		status = catalog.Critical
	}
	return e.checks(ctx, caller, f, func(v *view, ws memdb.WatchSet) ([]*catalog.Check, uint64, error) {
		if v.noPermissions() {
			return nil, v.tx.LastIndex(state.TableChecks), nil
		}
		index := v.tx.LastIndex(state.TableChecks)
		if len(f.NodeMeta) > 0 {
			if _, err := v.tx.Nodes(ws, f.Partition); err != nil {
				return nil, 0, err
			}
			index = max(index, v.tx.LastIndex(state.TableNodes))
		}
		rows, err := v.tx.ChecksInState(ws, f.Scope, status)
		if f.Name == catalog.Maintenance {
			rows = slices.DeleteFunc(rows, func(c *catalog.Check) bool { return !c.IsMaintenance() })
		}
		return rows, index, err
	})
}

// checks returns the readable checks in the result of list that match f.
func (e *Catalog) checks(ctx context.Context, caller acl.Caller, f Find, list func(*view, memdb.WatchSet) ([]*catalog.Check, uint64, error)) ([]*catalog.Check, operation.Meta, error) {
	var out []*catalog.Check
	meta, err := e.query(ctx, caller, &f, catalog.Check{}, func(v *view, ws memdb.WatchSet) (uint64, error) {
		rows, index, err := list(v, ws)
		out = make([]*catalog.Check, 0, len(rows))
		for _, c := range v.shownChecks(rows) {
			if !v.readsCheck(c) || !v.filter.Match(c) {
				continue
			}
			if len(f.NodeMeta) > 0 {
				n, err := v.tx.Node(nil, c.Partition, c.Node)
				if err != nil {
					return 0, err
				}
				if n == nil || !v.hasMeta(n) {
					continue
				}
			}
			out = append(out, c)
		}
		return index, err
	})
	sortByDistance(e, &f, out, func(c *catalog.Check) string { return c.Node })
	return out, meta, err
}

package historyapi

import (
	"strings"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
)

type checkKey struct {
	scope    tenancy.Scope
	node, id string
}

// checkChanges returns the change of a check's status, unless it is a part of every start or stop of an instance.
func (h *History) checkChanges(row memdb.Change, c *catalog.Check) []Change {
	before := catalog.Passing
	if old, ok := row.Before.(*catalog.Check); ok {
		before = old.Status
	}
	if h.trackStart(row, c) || row.Deleted() || before == c.Status || strings.Contains(c.Output, catalog.StoppingSince) {
		return nil
	}
	return []Change{{
		Kind: "check", Name: c.Name, Node: c.Node, Instance: c.ServiceID, Now: c.Status,
		service: tenancy.Fold(c.ServiceName), scope: c.Scope, repeated: c.Type == "alias",
	}}
}

// trackStart updates h.starting, and reports whether row is the registration of an instance's check or its first success.
func (h *History) trackStart(row memdb.Change, c *catalog.Check) bool {
	key := checkKey{c.Scope, tenancy.Fold(c.Node), tenancy.Fold(c.CheckID)}
	h.mu.Lock()
	defer h.mu.Unlock()
	starting, registered := h.starting[key], row.Created() && c.ServiceID != ""
	if row.Deleted() || c.Status != catalog.Critical {
		delete(h.starting, key)
	} else if registered {
		if h.starting == nil {
			h.starting = map[checkKey]bool{}
		}
		h.starting[key] = true
	}
	return registered || starting && c.Status == catalog.Passing
}

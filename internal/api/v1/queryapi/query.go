package queryapi

import (
	"strings"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/jsontype"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/tenancy"
)

const (
	maxName    = 255
	maxTargets = 64 // each execution, which needs no permission, may search all targets
)

// Near is a node name, or one of these.
const (
	nearAgent  = "_agent" // the agent that received the request
	nearCaller = "_ip"    // the node of the client
)

func invalid(format string, args ...any) error {
	return errs.Errorf(errs.Invalid, "Invalid prepared query: "+format, args...)
}

// validate returns errs.Invalid for an invalid query.
func validate(tx *state.Tx, q *state.Query, datacenter string) error {
	f := &q.Service.Failover
	switch {
	case !q.Named() && q.Session == "":
		return invalid("Must be bound to a session: a query without a Name needs a Session")
	case len(q.Name) > maxName:
		return invalid("Name must not be longer than %d bytes", maxName)
	case q.Token == logging.Hidden:
		return invalid("Bad Token '%s', it looks like a query definition with a redacted token was submitted", logging.Hidden)
	case q.Service.Service == "":
		return invalid("Must provide a Service name to query")
	case f.NearestN < 0:
		return invalid("Bad NearestN '%d', must be >= 0", f.NearestN)
	case len(f.Targets) > maxTargets:
		return invalid("Failover may have at most %d Targets", maxTargets)
	case len(f.Targets) > 0 && (f.NearestN > 0 || len(f.Datacenters) > 0):
		return invalid("Targets cannot be populated with NearestN or Datacenters: in Failover, set either Targets or those two fields")
	case q.Service.SamenessGroup != "" && (len(f.Targets) > 0 || f.NearestN > 0 || len(f.Datacenters) > 0):
		return invalid("SamenessGroup cannot be populated with Failover: set only one of the two fields")
	}
	if ttl := q.DNS.TTL; ttl != "" {
		if d, err := jsontype.ParseDuration(ttl); err != nil {
			return invalid("Bad DNS TTL '%s': %w", ttl, err)
		} else if d < 0 {
			return invalid("DNS TTL '%s', must be >=0", ttl)
		}
	}
	if _, err := render(q, q.Name, len(q.Name)); err != nil || q.Template.Type != "" {
		return err // a template's targets are known only when it is executed
	}
	_, err := places(tx, &q.Service, datacenter)
	return err
}

// places returns the namespaces to search, in order, of this cluster and of what peers export: those of the query, or of
// its sameness group. Remote datacenters are
// skipped: as in Consul, a query may contain unknown names.
func places(tx *state.Tx, s *state.QueryService, datacenter string) ([]tenancy.Scope, error) {
	first, err := tenancy.Parse(s.Partition, s.Namespace)
	all := []tenancy.Scope{first}
	switch {
	case err != nil:
		return nil, err
	case s.SamenessGroup != "":
		all, _, err = tx.MemberScopes(nil, first, s.SamenessGroup)
		return all, err
	}
	for _, t := range s.Failover.Targets {
		if t.Datacenter != "" && !strings.EqualFold(t.Datacenter, datacenter) {
			continue
		}
		next, err := tenancy.Parse(t.Partition, t.Namespace)
		if err != nil {
			return nil, err
		}
		if t.Peer != "" {
			next = next.Imported(t.Peer)
		}
		all = append(all, next)
	}
	return all, nil
}

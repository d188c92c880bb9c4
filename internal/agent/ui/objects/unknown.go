package objects

import (
	"maps"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/agent/ui/frame"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// UnknownService returns the notice for a service of which nothing is known. It returns nil for a known one, for a wildcard and a
// peer's service, and if a read fails, as it does if the token may not read the service.
func UnknownService(r *frame.Request, s configentry.Service) *frame.Unknown {
	return newLookup(r).search(s)
}

func (l *lookup) search(s configentry.Service) *frame.Unknown {
	r := l.r
	if s.Peer != "" || s.Name == tenancy.Wildcard || s.Namespace == tenancy.Wildcard || s.Name == "" {
		return nil
	}
	s = s.Folded()
	if exists, err := hasTraces(r, s); exists || err != nil {
		return nil
	}
	known := once(l, "services of "+s.Partition, func() map[configentry.Service]bool {
		known, _ := readKnown(r, s.Partition) // nil after an error
		return known
	})
	if known == nil || known[s] {
		return nil
	}

	page := "service"
	if tenancy.SameName(r.Get("name"), s.Name) { // the user wanted this page for another service
		page = r.PagePath()
	}
	u := &frame.Unknown{What: "service", Name: r.ShortName(s)}
	wanted := s.Name[strings.LastIndexByte(s.Name, '/')+1:] // a name with its namespace was taken literally
	all := slices.SortedFunc(maps.Keys(known), configentry.Service.Compare)
	for _, near := range frame.NearNames(wanted, all, func(s configentry.Service) string { return s.Name }) {
		name := r.ShortName(near)
		if name == u.Name {
			name = near.Name + " in the namespace " + near.Namespace
		}
		u.Near = append(u.Near, frame.NamedLink{Name: name, Link: r.ServiceLink(page, near)})
	}
	return u
}

// hasTraces reports whether a service has instances, has had some lately, or has a deployment or a config entry. An intention does not
// count, since it may have the same mistake.
func hasTraces(r *frame.Request, s configentry.Service) (bool, error) {
	q := r.Once()
	q.Partition, q.Namespace = s.Partition, s.Namespace
	var history ChangeHistory
	// Unlike the lists, this route fails if the token may not read the service.
	if _, err := r.Client.Raw().Query("/v1/catalog/changes/"+frame.Segment(s.Name), &history, q); err != nil {
		return false, err
	}
	if slices.ContainsFunc(history.Changes, func(c *Change) bool { return c.Kind == "instance" }) {
		return true, nil
	}

	registered, _, err := r.Client.Catalog().Services(q)
	if err != nil {
		return false, err
	}
	for name := range registered {
		if tenancy.SameName(name, s.Name) {
			return true, nil
		}
	}

	var rollouts []rollout
	if _, err := r.Client.Raw().Query("/v1/connect/deployments/"+frame.Segment(s.Name), &rollouts, q); err != nil || len(rollouts) > 0 {
		return err == nil, err
	}
	for _, kind := range []configentry.Kind{
		configentry.KindServiceDefaults, configentry.KindServiceResolver, configentry.KindServiceSplitter, configentry.KindServiceRouter,
	} {
		if _, _, err := r.Client.ConfigEntries().Get(string(kind), frame.Segment(s.Name), q); !frame.IsNotFound(err) {
			return err == nil, err
		}
	}
	return false, nil
}

package attentionapi

import (
	"slices"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/diagnosis/clusterdiag"
	"github.com/lictor/lictor/internal/mesh/envoyvalidate"
	"github.com/lictor/lictor/internal/mesh/gateway"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// readEntries returns the config entries of some kinds that the caller may read.
func (l *request) readEntries(kinds ...configentry.Kind) (readable []*configentry.Entry, err error) {
	for _, kind := range kinds {
		all, err := l.tx.ConfigEntries(l.ws, kind, l.scope)
		if err != nil {
			return nil, err
		}
		for _, e := range all {
			if l.CanRead(l.caller, e) {
				readable = append(readable, e)
			}
		}
	}
	return readable, nil
}

func (l *request) settings(c *Concern) error {
	if !l.caller.Authorizer.AllowedAll(l.scope, acl.ServiceRead) {
		c.Unknown = "the token may not read the config entries of all services"
	}
	entries, err := l.readEntries(configentry.Kinds()...)
	for _, e := range entries {
		fact := clusterdiag.Entry{Entry: e, Invalid: envoyvalidate.Entry(e)}
		if r := e.ServiceResolver; r != nil && r.Redirect != nil && r.Redirect.Peer != "" {
			p, err := l.tx.Peering(l.ws, e.Partition, r.Redirect.Peer)
			if err != nil {
				return err
			}
			if p == nil {
				fact.UnknownPeer = r.Redirect.Peer
			}
		}
		l.facts.Entries = append(l.facts.Entries, fact)
	}
	return err
}

func (l *request) gateways(*Concern) error {
	entries, err := l.readEntries(configentry.KindAPIGateway, configentry.KindHTTPRoute, configentry.KindTCPRoute)
	if err != nil {
		return err
	}
	bound := operation.ConfigEntries(l.tx, l.ws)
	for _, e := range entries {
		status, err := bound.Status(e)
		if err != nil {
			return err
		}
		for _, condition := range status.Conditions {
			if err := l.addCondition(e, condition); err != nil {
				return err
			}
		}
	}
	return l.gatewayCertificates()
}

func (l *request) addCondition(e *configentry.Entry, condition configentry.Condition) (err error) {
	if condition.Status != "False" {
		return nil
	}
	gateways := e.Parents()
	if condition.Resource != nil {
		gateways = []configentry.Reference{*condition.Resource}
	}
	fact := clusterdiag.GatewayCondition{Condition: condition, Entry: e}
	if fact.Running, err = l.anyRegistered(e.Scope, gateways); err != nil {
		return err
	}
	if e.APIGateway == nil {
		fact.Unregistered, err = l.unregisteredServices(e)
	}
	l.facts.GatewayConditions = append(l.facts.GatewayConditions, fact)
	return err
}

// anyRegistered reports whether one of the gateways that an entry in a scope refers to has an instance.
func (l *request) anyRegistered(scope tenancy.Scope, gateways []configentry.Reference) (bool, error) {
	for _, g := range gateways {
		s := g.Of(scope)
		if name, err := l.tx.ServiceName(s.Scope, s.Name); err != nil || name != nil {
			return name != nil, err
		}
	}
	return false, nil
}

// unregisteredServices returns those of a route that the caller may read.
func (l *request) unregisteredServices(route *configentry.Entry) (missing []configentry.Service, err error) {
	for _, s := range gateway.RouteServices(route) {
		name, err := l.tx.ServiceName(s.Scope, s.Name)
		if err != nil {
			return nil, err
		}
		if name == nil && !slices.Contains(missing, s) && l.caller.Allowed(s.Scope, acl.ServiceRead, s.Name) {
			missing = append(missing, s)
		}
	}
	return missing, nil
}

func (l *request) gatewayCertificates() error {
	used, err := usedCertificates(l.tx, l.ws, l.scope.Partition)
	for _, u := range used {
		running, err := l.anyRegistered(u.entry.Scope, u.gateways)
		if err != nil {
			return err
		}
		fact := clusterdiag.GatewayCertificate{Entry: u.entry, Running: running}
		fact.Required, fact.All = gateway.Validity(u.entry.InlineCertificate)
		l.facts.GatewayCertificates = append(l.facts.GatewayCertificates, fact)
	}
	return err
}

// usedCertificate is an inline-certificate with the gateways that refer to it.
type usedCertificate struct {
	entry    *configentry.Entry
	gateways []configentry.Reference
}

func usedCertificates(tx *state.Tx, ws memdb.WatchSet, partition string) (all []usedCertificate, err error) {
	gateways, err := tx.ConfigEntries(ws, configentry.KindAPIGateway, tenancy.Scope{Partition: partition, Namespace: tenancy.Wildcard})
	for _, g := range gateways {
		for _, r := range g.LinkedEntries() {
			at := r.Of(g.Scope)
			e, _, err := tx.ConfigEntry(ws, configentry.Kind(r.Kind), at.Scope, at.Name)
			if err != nil {
				return nil, err
			}
			if e == nil || e.InlineCertificate == nil {
				continue
			}
			i := slices.IndexFunc(all, func(u usedCertificate) bool { return u.entry.Scope == e.Scope && u.entry.Name == e.Name })
			if i < 0 {
				i, all = len(all), append(all, usedCertificate{entry: e})
			}
			all[i].gateways = append(all[i].gateways, configentry.Reference{Name: g.Name, Namespace: g.Namespace, Partition: g.Partition})
		}
	}
	return all, err
}

package catalogapi

import (
	"context"
	"slices"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/mesh/gateway"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func (v *view) boundToIngress(ws memdb.WatchSet, s tenancy.Scope) (out []GatewayService, index uint64, err error) {
	e, _, err := v.tx.ConfigEntry(ws, configentry.KindIngressGateway, s, v.Name)
	if err != nil || e == nil {
		return nil, v.entriesIndex(), err
	}
	entries := operation.ConfigEntries(v.tx, ws)
	for i := range e.IngressGateway.Listeners {
		l := &e.IngressGateway.Listeners[i]
		exposed, err := entries.ExposedServices(e, l)
		if err != nil {
			return nil, 0, err
		}
		for _, x := range exposed {
			one := bound(e, x.Service, catalog.KindIngressGateway, l.Port, l.Protocol)
			one.Hosts, one.FromWildcard = x.Settings.Hosts, x.Settings.Name == tenancy.Wildcard
			out = append(out, one)
		}
	}
	return out, v.entriesIndex(), nil
}

func (v *view) boundToAPI(ws memdb.WatchSet, s tenancy.Scope) (out []GatewayService, index uint64, err error) {
	e, _, err := v.tx.ConfigEntry(ws, configentry.KindAPIGateway, s, v.Name)
	if err != nil || e == nil {
		return nil, v.entriesIndex(), err
	}
	entries := operation.ConfigEntries(v.tx, ws)
	ports, err := entries.Ports(e)
	for i := range ports {
		for _, to := range gateway.DestinationServices(ports[i : i+1]) {
			out = append(out, bound(e, to.Service, catalog.KindAPIGateway, ports[i].Port, ports[i].Protocol))
		}
	}
	return out, v.entriesIndex(), err
}

func bound(e *configentry.Entry, to configentry.Service, kind catalog.Kind, port int, protocol string) GatewayService {
	return GatewayService{
		Gateway: compound(configentry.Service{Name: e.Name, Scope: e.Scope}), Service: compound(to), GatewayKind: kind,
		Port: port, Protocol: protocol, CreateIndex: e.CreateIndex, ModifyIndex: e.ModifyIndex,
	}
}

// entriesIndex returns the index of the last change of config entries or service names.
func (v *view) entriesIndex() uint64 {
	return max(1, v.tx.LastIndex(state.TableConfigEntries, state.TableServiceNames))
}

// IngressHealth returns the instances of the ingress gateways of a service.
func (e *Catalog) IngressHealth(ctx context.Context, caller acl.Caller, f Find) ([]catalog.ServiceHealth, operation.Meta, error) {
	var out []catalog.ServiceHealth
	meta, err := e.query(ctx, caller, &f, catalog.ServiceHealth{}, func(v *view, ws memdb.WatchSet) (uint64, error) {
		out = []catalog.ServiceHealth{}
		index, err := v.watchService(ws, f.Scope, v.readsService(f.Scope, f.Name))
		if err != nil || !v.readsService(f.Scope, f.Name) {
			return index, err
		}
		all, err := v.tx.ConfigEntries(ws, configentry.KindIngressGateway, tenancy.Scope{Partition: f.Partition, Namespace: tenancy.Wildcard})
		if err != nil {
			return 0, err
		}
		index = max(index, v.entriesIndex()) // where the last gateway has gone too
		entries := operation.ConfigEntries(v.tx, ws)
		for _, g := range all {
			leads, err := leadsTo(&entries, g, configentry.Service{Name: tenancy.Fold(f.Name), Scope: f.Scope})
			if err != nil {
				return 0, err
			}
			if !leads {
				continue
			}
			find, gatewayView := *v.Find, *v
			find.Name, find.Scope, find.Connect = g.Name, g.Scope, false
			gatewayView.Find = &find
			last, err := gatewayView.watchInstances(ws)
			if err != nil {
				return 0, err
			}
			found := &HealthAnswer{}
			if err := found.fill(&gatewayView); err != nil {
				return 0, err
			}
			index, v.hidden = max(index, last), v.hidden || gatewayView.hidden
			out = append(out, slices.DeleteFunc(found.Rows, func(h catalog.ServiceHealth) bool { return h.Service.Kind != catalog.KindIngressGateway })...)
		}
		return index, nil
	})
	return out, meta, err
}

// leadsTo reports whether an ingress gateway has a listener for a service.
func leadsTo(entries *gateway.Entries, g *configentry.Entry, to configentry.Service) (bool, error) {
	for i := range g.IngressGateway.Listeners {
		exposed, err := entries.ExposedServices(g, &g.IngressGateway.Listeners[i])
		if err != nil || slices.ContainsFunc(exposed, func(x gateway.ExposedService) bool { return x.Service == to }) {
			return true, err
		}
	}
	return false, nil
}

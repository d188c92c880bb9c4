package proxyapi

import (
	"cmp"
	"slices"

	"github.com/lictor/lictor/internal/api/proxyfeed"
	"github.com/lictor/lictor/internal/lib/shellquote"
	"github.com/lictor/lictor/internal/mesh/discoverychain"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/peering"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// usablePeering returns a peering that carries calls, or why there is none.
func (x *explainer) usablePeering(partition, name string) (*peering.Peering, *finding.Finding, error) {
	p, err := x.tx.Peering(x.ws, partition, name)
	switch {
	case err != nil:
		return nil, nil, err
	case x.PeeringOff:
		return nil, x.problem(finding.ExplainPeeringDisabled, nil), nil
	case p == nil:
		values := finding.Values{"partition": partition, "peer": name, "quoted_peer": shellquote.Command(name)}
		return nil, x.problem(finding.ExplainNoPeering, values), nil
	case x.view.PeerOf(p) == nil:
		return nil, x.problem(finding.ExplainPeeringPending, finding.Values{"peer": name, "state": p.State}), nil
	}
	return p, nil, nil
}

// checkMeshGateways returns nil if a partition has a healthy mesh gateway.
func (x *explainer) checkMeshGateways(partition string) (*finding.Finding, error) {
	found, err := x.view.MeshGateways(partition)
	if err != nil {
		return nil, err
	}
	switch {
	case proxyfeed.AcceptsCalls(found.List):
		return nil, nil
	case found.Hidden:
		return x.problem(finding.ExplainMeshGatewaysHidden, nil), nil
	}
	return x.problem(finding.ExplainNoMeshGateway, finding.Values{"partition": partition}), nil
}

// enterFromPeer is the stage in which the call of a peer reaches a mesh gateway of this cluster.
func (x *explainer) enterFromPeer() (Stage, error) {
	if x.Source.Peer == "" {
		return Stage{}, nil
	}
	problem, err := x.checkExport()
	if problem != nil || err != nil {
		return stageOf(problem), err
	}
	problem, err = x.checkMeshGateways(x.Destination.Partition)
	if x.called.Protocol == proxycfg.TCP || err != nil {
		return stageOf(problem), err
	}
	normalized, err := x.normalize(atMeshGateway, x.Destination.Scope, &x.request)
	if err != nil {
		return Stage{}, err
	}
	if problem != nil {
		return deciding([]Stage{stageOf(problem), normalized}), nil
	}
	return normalized, nil
}

// checkExport returns why the source's peer cannot call the destination, whatever the intentions say, or nil.
func (x *explainer) checkExport() (*finding.Finding, error) {
	to, peer := x.Destination, x.Source.Peer
	if _, problem, err := x.usablePeering(to.Partition, peer); problem != nil || err != nil {
		return problem, err
	}
	exports, _, err := x.tx.ExportRules(x.ws, to.Partition)
	if err != nil {
		return nil, err
	}
	hasInstances, err := x.tx.ServiceHasInstances(to)
	if err != nil {
		return nil, err
	}
	if exports == nil || !exports.ExportsToPeer(to.Scope, to.Name, hasInstances, peer) {
		code := finding.ExplainNotExported
		if exports != nil && exports.ExportsToPeer(to.Scope, to.Name, true, peer) {
			code = finding.ExplainNotExportedByWildcard
		}
		return x.problem(code, finding.Values{"partition": to.Partition, "namespace": to.Namespace, "peer": peer}), nil
	}
	mesh, err := x.view.Entry(configentry.KindMesh, to.Scope, configentry.MeshName)
	if err != nil {
		return nil, err
	}
	if m := mesh.Mesh; x.called.Protocol != proxycfg.TCP && m != nil && m.HTTP != nil && m.HTTP.SanitizeXForwardedClientCert {
		return x.problem(finding.ExplainPeerUnidentified, nil), nil
	}
	return nil, nil
}

// exported returns the destination as its mesh gateway has it for a peer.
func (x *explainer) exported() (*proxycfg.Upstream, error) {
	x.view.Kind, x.view.Partition = catalog.KindMeshGateway, x.Destination.Partition
	u, err := x.view.PeerExport(x.Destination)
	if err != nil || u.Chain != nil {
		return u, err
	}
	noEntries := func(configentry.Kind, tenancy.Scope, string) (*configentry.Entry, error) { return nil, nil }
	u.Chain, err = discoverychain.Compile(noEntries, discoverychain.Request{
		Service: x.Destination, Datacenter: x.Datacenter, TrustDomain: x.view.TrustDomain(), WithoutGroups: true,
	})
	if err != nil {
		return nil, err
	}
	u.Targets = map[string]proxycfg.Endpoints{}
	for id := range u.Chain.Targets {
		u.Targets[id] = proxycfg.Endpoints{List: u.Endpoints, Index: u.Index, Hidden: u.Hidden}
	}
	return u, nil
}

// checkTerminatingGateway returns a finding for a peer's call if a terminating gateway is among the healthy endpoints of a target.
func (x *explainer) checkTerminatingGateway(t *TargetExplanation) (*finding.Finding, error) {
	gateways, _, err := x.tx.LinkedGateways(x.ws, t.service.Scope, t.service.Name)
	for _, g := range gateways {
		node, err := x.tx.Node(x.ws, g.Partition, g.Node)
		if err != nil {
			return nil, err
		}
		if node != nil && slices.ContainsFunc(t.Instances, func(e proxycfg.Endpoint) bool {
			return e.AcceptsCalls() && e.Port == g.Port && e.Address == cmp.Or(g.Address, node.Address)
		}) {
			return x.problem(finding.ExplainPeerToTerminatingGateway, finding.Values{"target": t.service}), nil
		}
	}
	return nil, err
}

// checkImport returns what stops a call to a peer's service, as far as this cluster knows: otherwise the intentions there
// are unknown. to has the partition with the peering. The endpoints are the imported instances.
func (x *explainer) checkImport(to configentry.Service) (*finding.Finding, *proxycfg.Endpoints, error) {
	p, problem, err := x.usablePeering(to.Partition, to.Peer)
	if problem != nil || err != nil {
		return problem, &proxycfg.Endpoints{}, err
	}
	found, err := x.Catalog.DirectEndpoints(x.caller, x.tx, x.ws, nil, configentry.Service{Name: to.Name, Scope: to.Imported(to.Peer)})
	if err != nil {
		return nil, nil, err
	}
	imported, err := x.tx.Import(x.ws, to.Imported(to.Peer), to.Name)
	if err != nil {
		return nil, nil, err
	}
	health, err := x.view.ImportHealth(to)
	if err != nil {
		return nil, nil, err
	}

	code := finding.ExplainPeerDecides
	switch {
	case imported == nil:
		code = finding.ExplainPeerDoesNotExport
	case len(p.Remote.Gateways) == 0 || p.Remote.GatewaysCritical:
		code = finding.ExplainPeerNoMeshGateway
	case health == proxyfeed.ImportUnknown:
		code = finding.ExplainPeerHealthUnknown
	case health == proxyfeed.ImportCritical:
		code = finding.ExplainPeerNoHealthyInstance
	case health == proxyfeed.ImportPathCritical:
		code = finding.ExplainPeerNoHealthySidecar
	}
	source, target := configentry.Service{Name: x.Source.Name, Scope: tenancy.Scope{Namespace: x.Source.Namespace}}, to
	target.Partition = p.Remote.Partition
	words := []string{"lictor", "explain", "-source-peer", p.Remote.PeerName}
	words = append(words, shellquote.Positional(source.String(), target.String())...)
	return x.problem(code, finding.Values{"peer": to.Peer, "target": target, "explain_command": shellquote.Command(words...)}), found, nil
}

// explainToPeer is explain for a destination in a peer. Its routes and intentions are not known here.
func (x *explainer) explainToPeer() error {
	to := x.Destination
	to.Partition, x.view.Partition = x.Source.Partition, x.Source.Partition
	problem, found, err := x.checkImport(to)
	if err != nil {
		return err
	}
	source, err := proxycfg.WithDefaults(catalog.Service{Kind: catalog.KindConnectProxy, Scope: x.Source.Scope, Proxy: catalog.Proxy{
		DestinationServiceName: x.Source.Name,
		Upstreams:              []catalog.Upstream{{DestinationName: to.Name, DestinationNamespace: to.Namespace, DestinationPeer: to.Peer}},
	}}, x.view.Entry, x.view.MayRead)
	if err != nil {
		return err
	}
	s := stageOf(problem)
	if s.Result == Unknown && cmp.Or(source.Proxy.Upstreams[0].MeshGateway.Mode, source.Proxy.MeshGateway.Mode) == "local" {
		local, err := x.checkMeshGateways(to.Partition)
		if err != nil {
			return err
		}
		s = stageOf(cmp.Or(local, problem))
	}
	s.Name = StageBetween
	u, err := x.view.Upstream(&source.Proxy.Upstreams[0], x.Source.Scope)
	if err != nil {
		return err
	}

	name := configentry.Service{Name: to.Name, Scope: tenancy.Scope{Namespace: to.Namespace}}.String() + " of peer " + to.Peer
	target := TargetExplanation{
		Service: name, Instances: append([]proxycfg.Endpoint{}, found.List...), Hidden: found.Hidden, Serves: s.Result == Unknown,
		service: to, stages: []Stage{s},
	}
	x.out = &Explanation{
		Source: x.Source.String(), Destination: name, Protocol: u.Protocol, Stages: []Stage{s},
		Routes: []RouteExplanation{}, Ends: []SplitExplanation{{Share: 100, Targets: []TargetExplanation{target}}},
	}
	return nil
}

package catalogapi

import (
	"cmp"
	"context"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// GatewayService is a service behind a gateway. Its JSON is the API's.
type GatewayService struct {
	Gateway, Service CompoundName
	GatewayKind      catalog.Kind
	Port             int      `json:",omitempty"`
	Protocol         string   `json:",omitempty"`
	Hosts            []string `json:",omitempty"`
	CAFile           string   `json:",omitempty"`
	CertFile         string   `json:",omitempty"`
	KeyFile          string   `json:",omitempty"`
	SNI              string   `json:",omitempty"`
	FromWildcard     bool     `json:",omitempty"`
	AutoHostRewrite  bool     `json:",omitempty"`
	CreateIndex      uint64
	ModifyIndex      uint64
}

// CompoundName is a service's name with its scope. "" is default.
type CompoundName struct {
	Name      string
	Namespace string `json:",omitempty"`
	Partition string `json:",omitempty"`
}

// gatewayServices has a function for each kind of gateway. The function returns the services of the gateway v.Name in a
// namespace, with the index of the response.
var gatewayServices = []func(v *view, ws memdb.WatchSet, s tenancy.Scope) ([]GatewayService, uint64, error){
	(*view).boundToTerminating,
	(*view).boundToIngress,
	(*view).boundToAPI,
}

// Gateway returns the services behind a gateway.
func (e *Catalog) Gateway(ctx context.Context, caller acl.Caller, f Find) ([]GatewayService, operation.Meta, error) {
	var out []GatewayService
	meta, err := e.query(ctx, caller, &f, GatewayService{}, func(v *view, ws memdb.WatchSet) (uint64, error) {
		out = []GatewayService{}
		s := f.from()
		if !v.readsService(s, f.Name) {
			return v.unknownIndex(), nil
		}
		var index uint64
		for _, bound := range gatewayServices {
			found, last, err := bound(v, ws, s)
			if err != nil {
				return 0, err
			}
			index = max(index, last)
			for _, g := range found {
				if v.readsService(g.Service.scope(), g.Service.Name) && v.filter.Match(&g) {
					out = append(out, g)
				}
			}
		}
		return index, nil
	})
	return out, meta, err
}

func compound(s configentry.Service) CompoundName {
	return CompoundName{Name: s.Name, Namespace: tenancy.OmitDefault(s.Namespace), Partition: tenancy.OmitDefault(s.Partition)}
}

func (n *CompoundName) scope() tenancy.Scope {
	return tenancy.Scope{Partition: cmp.Or(n.Partition, tenancy.DefaultName), Namespace: cmp.Or(n.Namespace, tenancy.DefaultName)}
}

func (v *view) boundToTerminating(ws memdb.WatchSet, s tenancy.Scope) ([]GatewayService, uint64, error) {
	links, index, err := v.tx.LinkedServices(ws, s, v.Name)
	out := make([]GatewayService, len(links))
	for i, l := range links {
		out[i] = GatewayService{
			Gateway: compound(configentry.Service{Name: l.Entry.Name, Scope: l.Entry.Scope}), Service: compound(l.Service),
			GatewayKind: catalog.KindTerminatingGateway, CAFile: l.CAFile, CertFile: l.CertFile, KeyFile: l.KeyFile, SNI: l.SNI,
			FromWildcard: l.LinkedService.Name == tenancy.Wildcard, AutoHostRewrite: !l.DisableAutoHostRewrite,
			CreateIndex: l.Entry.CreateIndex, ModifyIndex: l.Entry.ModifyIndex,
		}
	}
	return out, index, err
}

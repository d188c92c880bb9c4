package inspect

import (
	"cmp"
	"encoding/json"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/jsontype"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// NameTask returns the settings for names of a registered sidecar. It has no name ports if the registration is invalid.
func NameTask(p *api.AgentService) proxycfg.NameTask {
	scope, err := tenancy.Parse(p.Partition, p.Namespace)
	if err != nil || p.Proxy == nil {
		return proxycfg.NameTask{}
	}
	return proxycfg.NewNameTask(scope, &Sidecar(configentry.Service{Name: p.Proxy.DestinationServiceName, Scope: scope}, p).Proxy)
}

// Sidecar returns the sidecar of a service as the servers have it. It has no settings if the registration is invalid.
func Sidecar(of configentry.Service, p *api.AgentService) *catalog.Instance {
	i := &catalog.Instance{Service: catalog.Service{Kind: catalog.KindConnectProxy, Scope: of.Scope, Meta: p.Meta}}
	if jsontype.Convert(p.Proxy, &i.Proxy) != nil {
		i.Proxy = catalog.Proxy{}
	}
	i.Proxy.DestinationServiceName = of.Name
	return i
}

// DecodeEntry decodes a config entry of a response, and restores the scopes that the servers omit.
func DecodeEntry(text []byte) (*configentry.Entry, error) {
	e, err := configentry.DecodeJSON(text)
	if err != nil {
		return nil, err
	}
	var stored struct{ ModifyIndex uint64 } // DecodeJSON is for writes, and drops it
	if err := json.Unmarshal(text, &stored); err != nil {
		return nil, err
	}
	e.ModifyIndex = stored.ModifyIndex
	e.Partition, e.Namespace = cmp.Or(e.Partition, tenancy.DefaultName), cmp.Or(e.Namespace, tenancy.DefaultName)
	if e.ServiceIntentions != nil {
		_ = e.Normalize() // the servers have accepted it, possibly by the rules of another version
	}
	return e, nil
}

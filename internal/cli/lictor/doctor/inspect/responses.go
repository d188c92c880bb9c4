package inspect

import (
	"cmp"
	"encoding/json"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/jsontype"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/mesh/tasknames"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// NameTask returns the settings for names of a registered sidecar. It has no name ports if the registration is invalid.
func NameTask(p *api.AgentService) proxycfg.NameTask { return CallerTask(p).NameTask }

// CallerTask is NameTask with the upstreams.
func CallerTask(p *api.AgentService) tasknames.Task {
	var proxy catalog.Proxy
	scope, err := tenancy.Parse(p.Partition, p.Namespace)
	if err != nil || jsontype.Convert(p.Proxy, &proxy) != nil {
		return tasknames.Task{}
	}
	return tasknames.NewTask(scope, &proxy)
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

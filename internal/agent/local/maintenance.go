package local

import (
	"cmp"

	"github.com/lictor/lictor/internal/agent/check"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// IDs of the checks for maintenance mode.
const (
	maintenanceType    = "maintenance"
	nodeMaintenance    = "_node_maintenance"
	serviceMaintenance = "_service_maintenance:" // followed by the service ID
)

// MaintainNode enables or disables maintenance mode for the node. It needs node:write.
func (s *State) MaintainNode(caller acl.Caller, enable bool, reason string, token logging.Secret) error {
	root := s.cfg.scope(tenancy.DefaultName)
	if err := caller.Require(root, acl.NodeWrite, s.cfg.NodeName); err != nil {
		return err
	}
	return s.maintain(enable, &checkItem{token: token, check: catalog.Check{
		CheckID: nodeMaintenance, Name: "Node Maintenance Mode", ServiceTags: []string{}, Scope: root,
		Notes: cmp.Or(reason, "Maintenance mode is enabled for this node, but no reason was provided. This is a default message."),
	}})
}

// MaintainService enables or disables maintenance mode for a service. It needs service:write, and returns errs.NotFound
// for an unknown service.
func (s *State) MaintainService(caller acl.Caller, in tenancy.Scope, id string, enable bool, reason string, token logging.Secret) error {
	i, err := s.writable(caller, in, id)
	if err != nil {
		return err
	}
	return s.maintain(enable, &checkItem{token: token, check: catalog.Check{
		CheckID: serviceMaintenance + id, Name: "Service Maintenance Mode",
		ServiceID: id, ServiceName: i.Service.Service, ServiceTags: i.Tags, Scope: i.Scope,
		Notes: cmp.Or(reason, "Maintenance mode is enabled for this service, but no reason was provided. This is a default message."),
	}})
}

// maintain adds or removes a maintenance check.
func (s *State) maintain(enable bool, c *checkItem) error {
	s.changeMu.Lock()
	defer s.changeMu.Unlock()
	k := c.key()
	s.mu.Lock()
	old := s.checks[k]
	s.mu.Unlock()
	if enable == (old != nil) {
		return nil
	}
	if !enable {
		s.mu.Lock()
		s.dropCheck(k, old)
		s.notify()
		s.mu.Unlock()
		return s.forgetChecks([]key{k})
	}
	c.complete(&s.cfg)
	if err := s.saveCheck(c); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.putCheck(c)
	s.notify()
	return nil
}

// complete sets the common fields of maintenance checks.
func (c *checkItem) complete(cfg *Config) {
	c.check.Node, c.check.Status, c.check.Type = cfg.NodeName, catalog.Critical, maintenanceType
	c.source = fromAPI
	c.def = check.Definition{CheckID: c.check.CheckID, Name: c.check.Name, Notes: c.check.Notes, ServiceID: c.check.ServiceID}
}

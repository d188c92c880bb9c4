package move

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/lictor/lictor/internal/cli/lictor/doctor/facts"
	"github.com/lictor/lictor/internal/cli/lictor/doctor/inspect"
	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/observed"
	"github.com/lictor/lictor/internal/task/ecsconfig"
)

// closedSocketTime is how long a task can report a connection after its end: Linux lists it for a minute.
const closedSocketTime = 2 * time.Minute

// network is what AWS reports about the old path.
type network struct {
	inspect.Network
	err error // why it is incomplete; the earlier steps do not need it

	services map[string]*movingService   // by the ID of a network interface, also of a stopping task
	owned    map[observed.Owner][]string // IDs of the network interfaces of running tasks
	tasks    []ownedTask                 // also those that have stopped within the hour
	bypasses map[inspect.Rule]bool       // of any service
}

type ownedTask struct {
	*awsapi.Task
	owner observed.Owner
}

// ownerOf returns the owner of a reported address. Without a controller, only the tasks that ECS still lists show it.
func (n *network) ownerOf(o observed.Outsider) observed.Owner {
	if o.Owner != (observed.Owner{}) {
		return o.Owner
	}
	for _, t := range n.tasks {
		startedBefore := !awsapi.Time(t.CreatedAt).After(o.First)
		ranUntil := t.StoppedAt == 0 || o.Last.Before(awsapi.Time(t.StoppedAt).Add(closedSocketTime))
		if t.Attachment("privateIPv4Address") == o.Address.String() && startedBefore && ranUntil {
			return t.owner
		}
	}
	return observed.Owner{}
}

// describe returns the user of a network interface. EC2 knows the service of a task only with ECS's managed tags.
func (n *network) describe(i *inspect.NetworkInterface) string {
	for owner, ids := range n.owned {
		if slices.Contains(ids, i.ID) {
			return describeOwner(owner)
		}
	}
	return i.Owner()
}

// Needs has the IDs of what the last step needs from AWS. Groups are known only after the rest was read.
type Needs struct{ Interfaces, Addresses, Definitions, Groups []string }

// NeedsOf returns what the facts refer to.
func NeedsOf(f *facts.Facts) (needs Needs) {
	m := newState(f)
	n := &m.network
	for _, s := range m.services {
		needs.Interfaces = append(needs.Interfaces, n.owned[s.owner()]...)
		for _, o := range slices.Concat(s.sockets.Callers, s.sockets.Destinations) {
			needs.Interfaces = append(needs.Interfaces, n.owned[n.ownerOf(o)]...)
			needs.Addresses = append(needs.Addresses, o.Address.String())
		}
		for _, t := range s.tasks {
			if s.proxyOf(t) != nil {
				needs.Definitions = append(needs.Definitions, t.TaskDefinitionARN)
			}
		}
		for _, rule := range s.bypasses {
			needs.Groups = append(needs.Groups, rule.Group)
		}
		for _, rule := range s.exceptions {
			if rule.HasGroupPeer() { // for its name; a request by ID fails for a group of another account
				needs.Groups = append(needs.Groups, rule.Peer)
			}
		}
	}
	return needs
}

// addNetwork adds what AWS has reported, up to the first fact that is missing.
func (m *moveState) addNetwork(f *facts.Facts) (err error) {
	n := &m.network
	if err := m.addInterfaceIDs(f); err != nil {
		return err
	}
	if n.Network, err = f.Network.EC2.Get(); err != nil {
		return err
	}
	for _, s := range m.services {
		if err := s.addExposures(f, n); err != nil {
			return err
		}
	}
	m.classifyRules()

	// The members come last. A task that EC2 returns only among them could add a bypass in a group whose members are unknown.
	n.Network, err = f.Network.Members.Get()
	return err
}

// addInterfaceIDs finds the network interfaces of all tasks in the ECS clusters of the services.
func (m *moveState) addInterfaceIDs(f *facts.Facts) error {
	n := &m.network
	n.services = map[string]*movingService{}
	n.owned = map[observed.Owner][]string{}
	for _, cluster := range f.Move.Value().Clusters {
		for _, status := range []string{"RUNNING", "STOPPED"} {
			tasks, err := f.ECS.TasksIn(cluster, status)
			if err != nil {
				return err
			}
			for _, t := range tasks {
				id := t.NetworkInterface()
				owner := observed.Owner{Cluster: cluster, Group: t.Group}
				n.services[id] = m.serviceOf(owner)
				n.tasks = append(n.tasks, ownedTask{(*awsapi.Task)(t), owner})
				if id != "" && t.LastStatus != "STOPPED" { // a task still calls while its load balancer drains
					n.owned[owner] = append(n.owned[owner], id)
				}
			}
		}
	}
	return nil
}

// addExposures finds where the tasks of s can be called past the mesh. A task without an instance is starting, or holds back step 2.
func (s *movingService) addExposures(f *facts.Facts, n *network) error {
	for _, t := range s.tasks {
		proxy := s.proxyOf(t)
		if proxy == nil {
			continue
		}
		definition, err := f.ECS.Definitions[t.TaskDefinitionARN].Get()
		if err != nil {
			return err
		}
		config := definition.MeshConfig()
		s.relaysOutside = config != nil && config.Application.Listen != "" && config.Application.Outside != ecsconfig.OutsideClosed
		ports := inspect.ApplicationPorts(t, inspect.RegisteredPorts(t, proxy), config)
		if t.HasServiceConnect() {
			ports = append(ports, s.origin.IngressPorts...)
		}
		s.exposures = append(s.exposures, inspect.Exposure{
			Interface: n.Interface(t.NetworkInterface()), Ports: ports, ServiceConnect: t.HasServiceConnect() && len(ports) > 0,
		})
	}
	return nil
}

// classifyRules gives the services their bypasses and exceptions. A port that is not in the table counts once a service has called it.
func (m *moveState) classifyRules() {
	m.network.bypasses = map[inspect.Rule]bool{}
	mesh := m.meshInterfaces()
	for _, s := range m.services {
		s.bypasses = nil
		s.exceptions = nil
		unlisted := m.unlistedPorts(s)
		for i := range s.exposures {
			e := &s.exposures[i]
			e.Ports = slices.Compact(slices.Sorted(slices.Values(slices.Concat(e.Ports, unlisted))))
			if e.Interface == nil {
				continue
			}
			bypasses, exceptions := m.network.Classify(*e, mesh)
			s.exceptions = append(s.exceptions, exceptions...)
			for _, rule := range bypasses {
				m.network.bypasses[rule] = true
				if !slices.Contains(s.bypasses, rule) {
					s.bypasses = append(s.bypasses, rule)
				}
			}
		}
	}
}

// unlistedPorts returns the ports at which services have called s, and that its names lack.
func (m *moveState) unlistedPorts(s *movingService) (ports []int) {
	for _, caller := range m.services {
		ports = append(ports, caller.uses[s.id].Unlisted...)
	}
	return ports
}

// meshInterfaces returns the network interfaces of the tasks in the mesh.
func (m *moveState) meshInterfaces() (all []*inspect.NetworkInterface) {
	for _, s := range m.services {
		for _, e := range s.exposures {
			if e.Interface != nil {
				all = append(all, e.Interface)
			}
		}
	}
	return all
}

// unreadGroups returns why the security groups of s are unknown, or nil.
func (m *moveState) unreadGroups(s *movingService) error {
	switch err := m.network.err; {
	case errs.KindOf(err) == errs.Denied || inspect.AccessDenied(err):
		return errors.New("the AWS credentials need ec2:DescribeNetworkInterfaces, ec2:DescribeSecurityGroups and ecs:DescribeTaskDefinition")
	case err != nil:
		return errors.New(inspect.Describe(err))
	case slices.ContainsFunc(s.exposures, func(e inspect.Exposure) bool { return len(e.Ports) > 0 && e.Interface == nil }):
		return fmt.Errorf("EC2 has no network interface for a task of %s", s.origin.Service)
	}
	return nil
}

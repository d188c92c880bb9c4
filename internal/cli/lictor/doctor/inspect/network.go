package inspect

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// NetworkInterface is a network interface in the format of the EC2 API.
type NetworkInterface struct {
	ID        string   `xml:"networkInterfaceId"`
	VPC       string   `xml:"vpcId"`
	Addresses []string `xml:"privateIpAddressesSet>item>privateIpAddress"`
	IPv6      []string `xml:"ipv6AddressesSet>item>ipv6Address"`
	Groups    []string `xml:"groupSet>item>groupId"`

	Description string `xml:"description"`
	Instance    string `xml:"attachment>instanceId"`
	Tags        []struct {
		Key   string `xml:"key"`
		Value string `xml:"value"`
	} `xml:"tagSet>item"`
}

// IsLoadBalancer reports whether Elastic Load Balancing has created the interface.
func (i *NetworkInterface) IsLoadBalancer() bool { return strings.HasPrefix(i.Description, "ELB ") }

// Owner returns what EC2 shows about the user of the interface.
func (i *NetworkInterface) Owner() string {
	for _, tag := range i.Tags {
		if tag.Key == "aws:ecs:serviceName" { // only with ECS's managed tags
			return "ECS service " + tag.Value
		}
	}
	switch {
	case i.IsLoadBalancer():
		return "load balancer " + strings.TrimPrefix(i.Description, "ELB ")
	case strings.HasPrefix(i.Description, "arn:") && strings.Contains(i.Description, ":ecs:"):
		return "ECS task at " + i.ID
	case i.Instance != "":
		return "EC2 instance " + i.Instance
	}
	return cmp.Or(i.Description, i.ID)
}

// SecurityGroup is a security group in the format of the EC2 API.
type SecurityGroup struct {
	ID          string      `xml:"groupId"`
	Name        string      `xml:"groupName"`
	Description string      `xml:"groupDescription"`
	TagKeys     []string    `xml:"tagSet>item>key"`
	Ingress     []GroupRule `xml:"ipPermissions>item"`
	Egress      []GroupRule `xml:"ipPermissionsEgress>item"`
}

// GroupRule is a rule of a SecurityGroup.
type GroupRule struct {
	Protocol    string   `xml:"ipProtocol"` // name or number, -1 for all
	From        int      `xml:"fromPort"`
	To          int      `xml:"toPort"`
	Groups      []string `xml:"groups>item>groupId"`
	Ranges      []string `xml:"ipRanges>item>cidrIp"`
	IPv6Ranges  []string `xml:"ipv6Ranges>item>cidrIpv6"`
	PrefixLists []string `xml:"prefixListIds>item>prefixListId"`
}

// split returns one rule of a group for each peer.
func (r GroupRule) split(group string) (all []Rule) {
	for _, peer := range slices.Concat(r.Groups, r.Ranges, r.IPv6Ranges, r.PrefixLists) {
		all = append(all, Rule{Group: group, Protocol: r.Protocol, From: r.From, To: r.To, Peer: peer})
	}
	return all
}

// Network has the network interfaces and security groups of a VPC. The zero value is empty.
type Network struct {
	interfaces []*NetworkInterface
	byID       map[string]*NetworkInterface
	groups     map[string]SecurityGroup
}

// Clone returns a copy to which more can be added.
func (n *Network) Clone() Network {
	return Network{interfaces: slices.Clone(n.interfaces), byID: maps.Clone(n.byID), groups: maps.Clone(n.groups)}
}

// HasGroup reports whether a security group was read.
func (n *Network) HasGroup(id string) bool { return n.groups[id].ID != "" }

// Add adds a network interface, unless it is known.
func (n *Network) Add(i NetworkInterface) {
	if n.byID == nil {
		n.byID = map[string]*NetworkInterface{}
	}
	if n.byID[i.ID] == nil {
		n.byID[i.ID] = &i
		n.interfaces = append(n.interfaces, &i)
	}
}

// SetGroup adds or replaces a security group.
func (n *Network) SetGroup(g SecurityGroup) {
	if n.groups == nil {
		n.groups = map[string]SecurityGroup{}
	}
	n.groups[g.ID] = g
}

// Interface returns the network interface with an ID, nil unless it and all its security groups were read.
func (n *Network) Interface(id string) *NetworkInterface {
	isUnread := func(group string) bool { return !n.HasGroup(group) }
	if i := n.byID[id]; i != nil && len(i.Groups) > 0 && !slices.ContainsFunc(i.Groups, isUnread) {
		return i
	}
	return nil
}

// Members returns the network interfaces of a security group that were read.
func (n *Network) Members(group string) []*NetworkInterface {
	return slices.DeleteFunc(slices.Clone(n.interfaces), func(i *NetworkInterface) bool { return !slices.Contains(i.Groups, group) })
}

// At returns the network interface at an address of a VPC, also one without security groups, or nil.
func (n *Network) At(vpc, addr string) *NetworkInterface {
	for _, i := range n.interfaces {
		if i.VPC == vpc && (slices.Contains(i.Addresses, addr) || slices.Contains(i.IPv6, addr)) {
			return i
		}
	}
	return nil
}

// Name returns the ID of a security group with its name, if it was read. It returns any other peer of a rule unchanged.
func (n *Network) Name(peer string) string {
	if name := n.groups[peer].Name; name != "" {
		return peer + " (" + name + ")"
	}
	return peer
}

// Peer returns the network interface at an address, as seen from the VPC of from. Different VPCs may have the same
// private addresses.
func (n *Network) Peer(from *NetworkInterface, addr string) *NetworkInterface {
	for _, i := range n.interfaces {
		if len(i.Groups) > 0 && i.VPC == from.VPC && slices.Contains(i.Addresses, addr) {
			return i
		}
	}
	return nil
}

// Verdict is the effect of security groups on a connection.
type Verdict int

// The verdicts.
const (
	Blocked      Verdict = iota
	ByPrefixList         // which may contain any address
	Allowed
)

// Permits returns whether a group of own has a rule for TCP connections from or to peer.
func (n *Network) Permits(own, peer *NetworkInterface, port int, rules func(SecurityGroup) []GroupRule) Verdict {
	verdict := Blocked
	for _, r := range n.Rules(own, rules) {
		if r.Covers(port) {
			verdict = max(verdict, r.Matches(peer))
		}
	}
	return verdict
}

// Rules returns the Ingress or Egress rules of all groups of a network interface.
func (n *Network) Rules(own *NetworkInterface, rules func(SecurityGroup) []GroupRule) (all []Rule) {
	for _, id := range own.Groups {
		for _, r := range rules(n.groups[id]) {
			all = append(all, r.split(id)...)
		}
	}
	return all
}

// Ingress returns the rules for inbound connections.
func Ingress(g SecurityGroup) []GroupRule { return g.Ingress }

// Egress returns the rules for outbound connections.
func Egress(g SecurityGroup) []GroupRule { return g.Egress }

// Openings describes the ingress rules of a network interface for any of ports.
func (n *Network) Openings(own *NetworkInterface, ports []int) (all []string) {
	for _, group := range own.Groups {
		for _, rule := range n.groups[group].Ingress {
			sources := strings.Join(slices.Concat(rule.Groups, rule.Ranges, rule.IPv6Ranges, rule.PrefixLists), ", ")
			for _, port := range ports {
				if (Rule{Protocol: rule.Protocol, From: rule.From, To: rule.To}).Covers(port) {
					all = append(all, fmt.Sprintf("security group %s opens port %d to %s", group, port, sources))
				}
			}
		}
	}
	return all
}

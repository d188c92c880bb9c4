package doctor

import (
	"context"
	"fmt"
	"net/netip"
	"net/url"
	"slices"
	"strconv"

	"github.com/lictor/lictor/internal/lib/awsapi"
)

// networkInterface is a network interface in the format of the EC2 API.
type networkInterface struct {
	ID        string   `xml:"networkInterfaceId"`
	VPC       string   `xml:"vpcId"`
	Addresses []string `xml:"privateIpAddressesSet>item>privateIpAddress"`
	Groups    []string `xml:"groupSet>item>groupId"`
}

type securityGroup struct {
	ID      string      `xml:"groupId"`
	Ingress []groupRule `xml:"ipPermissions>item"`
	Egress  []groupRule `xml:"ipPermissionsEgress>item"`
}

type groupRule struct {
	Protocol    string   `xml:"ipProtocol"` // name or number, -1 for all
	From        int      `xml:"fromPort"`
	To          int      `xml:"toPort"`
	Groups      []string `xml:"groups>item>groupId"`
	Ranges      []string `xml:"ipRanges>item>cidrIp"`
	IPv6Ranges  []string `xml:"ipv6Ranges>item>cidrIpv6"`
	PrefixLists []string `xml:"prefixListIds>item>prefixListId"`
}

// covers reports whether the rule applies to a TCP port.
func (r groupRule) covers(port int) bool {
	return r.Protocol == "-1" || (r.Protocol == "tcp" || r.Protocol == "6") && r.From <= port && port <= r.To
}

// allows reports whether the rule permits TCP connections from or to a network interface. Prefix lists may contain any address.
func (r groupRule) allows(port int, peer *networkInterface) bool {
	if !r.covers(port) {
		return false
	}
	return len(r.PrefixLists) > 0 || slices.ContainsFunc(r.Groups, func(id string) bool { return slices.Contains(peer.Groups, id) }) ||
		slices.ContainsFunc(r.Ranges, func(text string) bool {
			block, err := netip.ParsePrefix(text)
			return err == nil && slices.ContainsFunc(peer.Addresses, func(text string) bool {
				addr, err := netip.ParseAddr(text)
				return err == nil && block.Contains(addr)
			})
		})
}

// network has the network interfaces and security groups of a VPC.
type network struct {
	interfaces []networkInterface
	groups     map[string]securityGroup
}

const maxFilterValues = 200 // in a request of the EC2 API

// read reads the network interfaces with the given values of filter, and their security groups.
func (n *network) read(ctx context.Context, ec2 *awsapi.Service, filter string, values []string) error {
	var unknown []string
	for some := range slices.Chunk(values, maxFilterValues) {
		form := url.Values{"Filter.1.Name": {filter}}
		for i, value := range some {
			form.Set("Filter.1.Value."+strconv.Itoa(i+1), value)
		}
		var page struct {
			Interfaces []networkInterface `xml:"networkInterfaceSet>item"`
		}
		if err := ec2.EC2(ctx, "DescribeNetworkInterfaces", form, &page); err != nil {
			return err
		}
		n.interfaces = append(n.interfaces, page.Interfaces...)
		for _, i := range page.Interfaces {
			for _, id := range i.Groups {
				if _, known := n.groups[id]; !known && !slices.Contains(unknown, id) {
					unknown = append(unknown, id)
				}
			}
		}
	}
	for some := range slices.Chunk(unknown, maxFilterValues) {
		form := url.Values{}
		for i, id := range some {
			form.Set("GroupId."+strconv.Itoa(i+1), id)
		}
		var page struct {
			Groups []securityGroup `xml:"securityGroupInfo>item"`
		}
		if err := ec2.EC2(ctx, "DescribeSecurityGroups", form, &page); err != nil {
			return err
		}
		for _, g := range page.Groups {
			n.groups[g.ID] = g
		}
	}
	return nil
}

// find returns the first network interface that matches, nil if there is none with security groups.
func (n *network) find(matches func(networkInterface) bool) *networkInterface {
	i := slices.IndexFunc(n.interfaces, func(i networkInterface) bool { return len(i.Groups) > 0 && matches(i) })
	if i < 0 {
		return nil
	}
	return &n.interfaces[i]
}

// peer returns the network interface at an address, as seen from the VPC of from. Different VPCs may have the same
// private addresses.
func (n *network) peer(from *networkInterface, addr string) *networkInterface {
	return n.find(func(i networkInterface) bool { return i.VPC == from.VPC && slices.Contains(i.Addresses, addr) })
}

// permits reports whether a group of own has a rule for TCP connections from or to peer.
func (n *network) permits(own, peer *networkInterface, port int, rules func(securityGroup) []groupRule) bool {
	return slices.ContainsFunc(own.Groups, func(id string) bool {
		return slices.ContainsFunc(rules(n.groups[id]), func(r groupRule) bool { return r.allows(port, peer) })
	})
}

func ingress(g securityGroup) []groupRule { return g.Ingress }
func egress(g securityGroup) []groupRule  { return g.Egress }

// target is an address that a task connects to.
type target struct {
	what string
	addr string
	port int
}

func (t target) String() string {
	return fmt.Sprintf("%s at %s", t.what, netip.AddrPortFrom(netip.MustParseAddr(t.addr), uint16(t.port)))
}

//go:build ci || release

package advice

import (
	"errors"
	"fmt"
	"io"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

const (
	vpcBlock  = "10.0.0.0/16"
	meshGroup = "sg-0123456789abcdef0"
)

// host is a network interface. Nothing dials its address.
type host struct {
	addr, description string
	groups            []string
	gone              bool // EC2 does not list it, as that of a job between its runs
}

func (h *host) interfaceID() string { return "eni-" + h.addr }

// rule is an inbound rule. It has the ports 0 to 0 for all protocols.
type rule struct {
	group    string
	from, to int
	peer     string
}

type vpc struct {
	hosts []*host
	rules []rule
}

func (v *vpc) addHost(subnet int, description string, groups ...string) *host {
	h := &host{addr: fmt.Sprintf("10.0.%d.%d", subnet, len(v.hosts)+1), description: description, groups: groups}
	v.hosts = append(v.hosts, h)
	return h
}

func (v *vpc) allow(r rule) {
	if !slices.Contains(v.rules, r) {
		v.rules = append(v.rules, r)
	}
}

func (v *vpc) admits(from, to *host, port int) bool {
	return slices.ContainsFunc(v.rules, func(r rule) bool {
		if !slices.Contains(to.groups, r.group) || r.to != 0 && (port < r.from || port > r.to) {
			return false
		}
		if strings.HasPrefix(r.peer, "sg-") {
			return slices.Contains(from.groups, r.peer)
		}
		return netip.MustParsePrefix(r.peer).Contains(netip.MustParseAddr(from.addr))
	})
}

func number(text string) int {
	n, _ := strconv.Atoi(text)
	return n
}

// change runs a command of the AWS CLI for a rule, and fails where EC2 does.
func (v *vpc) change(line string) error {
	words := strings.Fields(line)
	value := func(option string) string { return words[slices.Index(words, option)+1] }
	if value("--protocol") == "udp" {
		return nil
	}
	r := rule{group: value("--group-id"), peer: words[len(words)-1]}
	if value("--protocol") != "all" {
		ports := strings.Split(value("--port"), "-")
		r.from = number(ports[0])
		r.to = number(ports[len(ports)-1])
	}

	revokes := strings.HasPrefix(words[2], "revoke")
	switch i := slices.Index(v.rules, r); {
	case (i >= 0) != revokes:
		return errors.New("the rule is missing, or a duplicate")
	case revokes:
		v.rules = slices.Delete(v.rules, i, i+1)
	default:
		v.allow(r)
	}
	return nil
}

// numbered returns a list of a request to EC2.
func numbered(form url.Values, prefix string) (values []string) {
	for i := 1; form.Has(fmt.Sprint(prefix, i)); i++ {
		values = append(values, form.Get(fmt.Sprint(prefix, i)))
	}
	return values
}

func (v *vpc) describeInterfaces(w io.Writer, form url.Values) {
	values := numbered(form, "Filter.1.Value.")
	fmt.Fprint(w, "<networkInterfaceSet>")
	for _, h := range v.hosts {
		own := map[string][]string{
			"network-interface-id": {h.interfaceID()}, "addresses.private-ip-address": {h.addr}, "group-id": h.groups,
		}[form.Get("Filter.1.Name")]
		if h.gone || !slices.ContainsFunc(own, func(value string) bool { return slices.Contains(values, value) }) {
			continue
		}
		fmt.Fprintf(w, "<item><networkInterfaceId>%s</networkInterfaceId><vpcId>vpc-1</vpcId>", h.interfaceID())
		fmt.Fprintf(w, "<privateIpAddressesSet><item><privateIpAddress>%s</privateIpAddress></item></privateIpAddressesSet>", h.addr)
		fmt.Fprintf(w, "<description>%s</description><groupSet>", h.description)
		for _, group := range h.groups {
			fmt.Fprintf(w, "<item><groupId>%s</groupId></item>", group)
		}
		fmt.Fprint(w, "</groupSet></item>")
	}
	fmt.Fprint(w, "</networkInterfaceSet>")
}

func (v *vpc) describeGroups(w io.Writer, form url.Values) {
	fmt.Fprint(w, "<securityGroupInfo>")
	for _, group := range numbered(form, "GroupId.") {
		fmt.Fprintf(w, "<item><groupId>%s</groupId><ipPermissions>", group)
		for _, r := range v.rules {
			if r.group == group {
				r.describe(w)
			}
		}
		fmt.Fprint(w, "</ipPermissions></item>")
	}
	fmt.Fprint(w, "</securityGroupInfo>")
}

func (r rule) describe(w io.Writer) {
	if r.to == 0 {
		fmt.Fprint(w, "<item><ipProtocol>-1</ipProtocol>")
	} else {
		fmt.Fprintf(w, "<item><ipProtocol>tcp</ipProtocol><fromPort>%d</fromPort><toPort>%d</toPort>", r.from, r.to)
	}
	if strings.HasPrefix(r.peer, "sg-") {
		fmt.Fprintf(w, "<groups><item><groupId>%s</groupId></item></groups></item>", r.peer)
	} else {
		fmt.Fprintf(w, "<ipRanges><item><cidrIp>%s</cidrIp></item></ipRanges></item>", r.peer)
	}
}

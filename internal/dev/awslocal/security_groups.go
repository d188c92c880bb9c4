package awslocal

import (
	"encoding/hex"
	"encoding/xml"
	"fmt"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"strings"
)

const anyAddress = "0.0.0.0/0"

// placeKey identifies a region of an account.
type placeKey struct{ account, region string }

type securityGroup struct {
	Owner       string         `xml:"ownerId"`
	ID          string         `xml:"groupId"`
	Name        string         `xml:"groupName"`
	Description string         `xml:"groupDescription"`
	VPC         string         `xml:"vpcId"`
	Ingress     []ipPermission `xml:"ipPermissions>item"`
	Egress      []ipPermission `xml:"ipPermissionsEgress>item"`
}

// ipPermission is a rule of a security group. Rules for all protocols have no ports.
type ipPermission struct {
	Protocol string      `xml:"ipProtocol"` // "-1" for all
	From     *int        `xml:"fromPort"`
	To       *int        `xml:"toPort"`
	Groups   []groupPair `xml:"groups>item"`
	Ranges   []ipRange   `xml:"ipRanges>item"`
}

type groupPair struct {
	Account string `xml:"userId"`
	ID      string `xml:"groupId"`
}

type ipRange struct {
	CIDR string `xml:"cidrIp"`
}

type describeSecurityGroupsResult struct {
	XMLName xml.Name        `xml:"http://ec2.amazonaws.com/doc/2016-11-15/ DescribeSecurityGroupsResponse"`
	Groups  []securityGroup `xml:"securityGroupInfo>item"`
}

// allGroups returns the security groups of the caller's account and region. The default group admits its members. The caller
// holds s.mu.
func (s *Server) allGroups(who caller) []*securityGroup {
	key := placeKey{who.account, who.region}
	if s.groups[key] == nil {
		s.groups[key] = []*securityGroup{{
			Owner: who.account, ID: defaultGroup, Name: "default", Description: "default VPC security group", VPC: defaultVPC,
			Ingress: []ipPermission{{Protocol: "-1", Groups: []groupPair{{who.account, defaultGroup}}}},
			Egress:  []ipPermission{{Protocol: "-1", Ranges: []ipRange{{anyAddress}}}},
		}}
	}
	return s.groups[key]
}

func (s *Server) describeSecurityGroups(who caller, params url.Values) (any, *apiError) {
	if err := who.requireEC2("DescribeSecurityGroups"); err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	result, wanted := describeSecurityGroupsResult{}, listParam(params, "GroupId")
	for _, g := range s.allGroups(who) {
		if matchesFilters(params, map[string]string{"vpc-id": g.VPC, "group-name": g.Name, "group-id": g.ID}) && (len(wanted) == 0 || slices.Contains(wanted, g.ID)) {
			result.Groups = append(result.Groups, *g)
		}
	}
	if len(result.Groups) < len(wanted) {
		return nil, unknownGroup(strings.Join(wanted, ", "))
	}
	return result, nil
}

func unknownGroup(id string) *apiError {
	return newError(http.StatusBadRequest, "InvalidGroup.NotFound", "The security group '%s' does not exist", id)
}

type createSecurityGroupResult struct {
	XMLName xml.Name `xml:"http://ec2.amazonaws.com/doc/2016-11-15/ CreateSecurityGroupResponse"`
	ID      string   `xml:"groupId"`
}

// createSecurityGroup creates a group without ingress rules, and with an egress rule for all addresses.
func (s *Server) createSecurityGroup(who caller, params url.Values) (any, *apiError) {
	if err := who.requireEC2("CreateSecurityGroup"); err != nil {
		return nil, err
	}
	g := &securityGroup{
		Owner: who.account, ID: "sg-0" + hex.EncodeToString(randomBytes(8)), Name: params.Get("GroupName"), Description: params.Get("GroupDescription"), VPC: defaultVPC,
		Egress: []ipPermission{{Protocol: "-1", Ranges: []ipRange{{anyAddress}}}},
	}
	if g.Name == "" || g.Description == "" {
		return nil, newError(http.StatusBadRequest, "MissingParameter", "The request must contain the parameters GroupName and GroupDescription")
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	all := s.allGroups(who)
	if slices.ContainsFunc(all, func(other *securityGroup) bool { return other.Name == g.Name }) {
		return nil, newError(http.StatusBadRequest, "InvalidGroup.Duplicate", "The security group '%s' already exists for VPC '%s'", g.Name, g.VPC)
	}
	s.groups[placeKey{who.account, who.region}] = append(all, g)
	return createSecurityGroupResult{ID: g.ID}, nil
}

var ruleParams = []string{
	"GroupId", "IpPermissions.N.IpProtocol", "IpPermissions.N.FromPort", "IpPermissions.N.ToPort", "IpPermissions.N.Groups.N.GroupId", "IpPermissions.N.IpRanges.N.CidrIp",
}

type changeRulesResult struct {
	XMLName xml.Name
	Return  bool `xml:"return"`
}

// changeRules returns the function of an action that adds or removes rules of a group.
func changeRules(name string) func(*Server, caller, url.Values) (any, *apiError) {
	return func(s *Server, who caller, params url.Values) (any, *apiError) {
		if err := who.requireEC2(name); err != nil {
			return nil, err
		}
		changes, err := permissionsIn(who, params)
		if err != nil {
			return nil, err
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		all := s.allGroups(who)
		i := slices.IndexFunc(all, func(g *securityGroup) bool { return g.ID == params.Get("GroupId") })
		if i < 0 {
			return nil, unknownGroup(params.Get("GroupId"))
		}
		rules := &all[i].Ingress
		if strings.HasSuffix(name, "Egress") {
			rules = &all[i].Egress
		}
		for _, change := range changes {
			at := slices.IndexFunc(*rules, func(have ipPermission) bool { return reflect.DeepEqual(have, change) })
			switch revoke := strings.HasPrefix(name, "Revoke"); {
			case revoke && at < 0:
				return nil, newError(http.StatusBadRequest, "InvalidPermission.NotFound", "The specified rule does not exist in this security group.")
			case revoke:
				*rules = slices.Delete(slices.Clone(*rules), at, at+1)
			case at >= 0:
				return nil, newError(http.StatusBadRequest, "InvalidPermission.Duplicate", "the specified rule already exists")
			default:
				*rules = append(slices.Clone(*rules), change)
			}
		}
		return changeRulesResult{xml.Name{Space: namespaces["ec2"], Local: name + "Response"}, true}, nil
	}
}

// permissionsIn parses the rules in a request.
func permissionsIn(who caller, params url.Values) (all []ipPermission, err *apiError) {
	for i := 1; params.Has(fmt.Sprintf("IpPermissions.%d.IpProtocol", i)); i++ {
		prefix := fmt.Sprintf("IpPermissions.%d.", i)
		p := ipPermission{Protocol: params.Get(prefix + "IpProtocol")}
		if p.Protocol != "-1" {
			from, failed := strconv.Atoi(params.Get(prefix + "FromPort"))
			to, failed2 := strconv.Atoi(params.Get(prefix + "ToPort"))
			if failed != nil || failed2 != nil || from > to {
				return nil, newError(http.StatusBadRequest, "InvalidParameterValue", "Invalid value for portRange.")
			}
			p.From, p.To = &from, &to
		}
		for _, id := range listParam(params, prefix+"Groups", "GroupId") {
			p.Groups = append(p.Groups, groupPair{who.account, id})
		}
		for _, cidr := range listParam(params, prefix+"IpRanges", "CidrIp") {
			p.Ranges = append(p.Ranges, ipRange{cidr})
		}
		all = append(all, p)
	}
	if len(all) == 0 {
		return nil, newError(http.StatusBadRequest, "MissingParameter", "Either 'ipPermissions' or 'securityGroupRuleIds' should be provided.")
	}
	return all, nil
}

// listParam returns the list parameter with a name, or a field of its elements.
func listParam(params url.Values, name string, field ...string) (list []string) {
	for i := 1; ; i++ {
		key := strings.Join(append([]string{name, strconv.Itoa(i)}, field...), ".")
		if !params.Has(key) {
			return list
		}
		list = append(list, params.Get(key))
	}
}

type describeNetworkInterfacesResult struct {
	XMLName    xml.Name           `xml:"http://ec2.amazonaws.com/doc/2016-11-15/ DescribeNetworkInterfacesResponse"`
	Interfaces []networkInterface `xml:"networkInterfaceSet>item"`
}

type networkInterface struct {
	ID        string           `xml:"networkInterfaceId"`
	Subnet    string           `xml:"subnetId"`
	VPC       string           `xml:"vpcId"`
	Status    string           `xml:"status"`
	Address   string           `xml:"privateIpAddress"`
	Addresses []privateAddress `xml:"privateIpAddressesSet>item"`
	Groups    []groupName      `xml:"groupSet>item"`
}

type privateAddress struct {
	Address string `xml:"privateIpAddress"`
	Primary bool   `xml:"primary"`
}

type groupName struct {
	ID string `xml:"groupId"`
}

// describeNetworkInterfaces returns the network interfaces of tasks.
func (s *Server) describeNetworkInterfaces(who caller, params url.Values) (any, *apiError) {
	if err := who.requireEC2("DescribeNetworkInterfaces"); err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	result := describeNetworkInterfacesResult{}
	for _, t := range s.ordered() {
		if t.ended || t.role.account != who.account || t.spec.Region != who.region ||
			!matchesFilters(params, map[string]string{"vpc-id": defaultVPC, "network-interface-id": t.interfaceID(), "addresses.private-ip-address": t.spec.IPv4}) {
			continue
		}
		i := networkInterface{
			ID: t.interfaceID(), Subnet: t.subnetID(), VPC: defaultVPC, Status: "in-use", Address: t.spec.IPv4, Addresses: []privateAddress{{t.spec.IPv4, true}},
		}
		for _, id := range t.groups {
			i.Groups = append(i.Groups, groupName{id})
		}
		result.Interfaces = append(result.Interfaces, i)
	}
	return result, nil
}

func (t *task) interfaceID() string { return "eni-0" + t.ID[:16] }

// SetSecurityGroups sets the security groups of a task, which otherwise has the default group.
func (s *Server) SetSecurityGroups(taskID string, groups ...string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if t := s.tasks[taskID]; t != nil {
		t.groups = groups
	}
}

// requireEC2 returns the error of EC2 unless the caller may perform an action.
func (c caller) requireEC2(action string) *apiError {
	if c.allows("ec2:"+action, "*") {
		return nil
	}
	return newError(http.StatusForbidden, "UnauthorizedOperation", "You are not authorized to perform this operation. User: %s is not authorized to perform: ec2:%s because no identity-based policy allows the ec2:%s action",
		c.callerARN(), action, action)
}

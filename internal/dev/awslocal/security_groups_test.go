package awslocal

import (
	"strings"
	"testing"

	"github.com/lictor/lictor/test/support/installed"
	"github.com/lictor/lictor/test/support/tier"
)

// The aws command sends the rules of lictor doctor's remedies.
func TestSecurityGroups_Command(t *testing.T) {
	tier.In(t, "release:local-aws")
	installed.Program(t, "aws")
	s := start(t, Demo(), Options{})
	type printed struct {
		GroupID        string `json:"GroupId"`
		SecurityGroups []struct {
			IPPermissions []struct {
				FromPort         int
				IPProtocol       string `json:"IpProtocol"`
				UserIDGroupPairs []struct {
					GroupID string `json:"GroupId"`
				} `json:"UserIdGroupPairs"`
			} `json:"IpPermissions"`
			IPPermissionsEgress []struct{} `json:"IpPermissionsEgress"`
		}
		NetworkInterfaces []struct {
			Groups []struct {
				GroupID string `json:"GroupId"`
			}
		}
	}
	run := func(line string) (p printed) {
		t.Helper()
		if err := command(t, s, &p, strings.Fields(line)...); err != nil {
			t.Fatal(err)
		}
		return p
	}
	servers := run("ec2 create-security-group --group-name servers --description servers").GroupID
	rule := " --group-id " + servers + " --protocol tcp --port 8501 --source-group " + defaultGroup
	run("ec2 authorize-security-group-ingress" + rule)
	run("ec2 authorize-security-group-egress --group-id " + servers + " --protocol tcp --port 443 --source-group " + defaultGroup)
	g := run("ec2 describe-security-groups --group-ids " + servers).SecurityGroups[0]
	if len(g.IPPermissions) != 1 || g.IPPermissions[0].FromPort != 8501 || g.IPPermissions[0].IPProtocol != "tcp" || g.IPPermissions[0].UserIDGroupPairs[0].GroupID != defaultGroup || len(g.IPPermissionsEgress) != 2 {
		t.Errorf("%+v", g)
	}
	var p printed
	if err := command(t, s, &p, strings.Fields("ec2 authorize-security-group-ingress"+rule)...); err == nil || !strings.Contains(err.Error(), "InvalidPermission.Duplicate") {
		t.Errorf("the same rule again: %v", err)
	}
	run("ec2 revoke-security-group-ingress" + rule)
	if g := run("ec2 describe-security-groups --group-ids " + servers).SecurityGroups[0]; len(g.IPPermissions) != 0 {
		t.Errorf("%+v", g)
	}
	task := startTask(t, s, TaskSpec{Role: "web", Region: "us-west-2", IPv4: "10.0.0.7"})
	s.SetSecurityGroups(task.ID, servers)
	if i := run("ec2 describe-network-interfaces --filters Name=addresses.private-ip-address,Values=10.0.0.7").NetworkInterfaces; len(i) != 1 || i[0].Groups[0].GroupID != servers {
		t.Errorf("%+v", i)
	}
}

func TestEC2_OrdinaryRequests(t *testing.T) {
	s := start(t, Demo(), Options{})
	const authorize = "AuthorizeSecurityGroupIngress&GroupName=front&"
	for _, step := range []struct{ request, want string }{
		{"DescribeVpcs&Filter.1.Name=is-default&Filter.1.Value.1=true", DefaultVPC},
		{"DescribeSubnets&SubnetId.1=" + defaultSubnet + "2", "<subnetSet><item><subnetId>" + defaultSubnet + "2"},
		{"CreateSecurityGroup&GroupName=front&GroupDescription=d&TagSpecification.1.Tag.1.Key=a&TagSpecification.1.Tag.1.Value=b", "sg-"},
		{authorize + "IpProtocol=tcp&FromPort=80&ToPort=80&CidrIp=10.0.0.0/8", "true"},
		{authorize + "IpPermissions.1.IpProtocol=-1&IpPermissions.1.Ipv6Ranges.1.CidrIpv6=::/0" +
			"&IpPermissions.1.Ipv6Ranges.1.Description=all", "true"},
		{"DescribeSecurityGroups&Filter.1.Name=group-name&Filter.1.Value.1=fr*", "<cidrIp>10.0.0.0/8<"},
		{"DescribeSecurityGroups&Filter.1.Name=tag:a&Filter.1.Value.1=b", "<cidrIpv6>::/0<"},
	} {
		expect(t, ask(t, s, demoKey, "ec2", "Version=2016-11-15&Action="+step.request), 200, step.want)
	}
	for id, rules := range s.GroupRules() {
		if len(rules.Inbound) != 1 {
			t.Errorf("%s enforces %v, want one rule, and none for IPv6", id, rules.Inbound)
		}
	}
}

func TestEC2_HideLoopbackInterfaces(t *testing.T) {
	s := start(t, Demo(), Options{})
	startTask(t, s, TaskSpec{Role: "web", Region: "us-west-2"})
	startTask(t, s, TaskSpec{Role: "web", Region: "us-west-2", IPv4: "10.0.0.7"})
	s.HideLoopbackInterfaces()
	got := ask(t, s, demoKey, "ec2", "Version=2016-11-15&Action=DescribeNetworkInterfaces").body
	if strings.Contains(got, "127.0.0.1") || !strings.Contains(got, "10.0.0.7") {
		t.Errorf("got %s, want only 10.0.0.7", got)
	}
}

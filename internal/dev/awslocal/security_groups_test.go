package awslocal

import (
	"strings"
	"testing"

	"github.com/lictor/lictor/test/support/long"
)

// The aws command sends the rules of lictor doctor's remedies.
func TestSecurityGroups_Command(t *testing.T) {
	long.Program(t, "aws")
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

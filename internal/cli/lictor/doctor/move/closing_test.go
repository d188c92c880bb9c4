package move

import (
	"encoding/json"
	"errors"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/cli/lictor/doctor/inspect"
	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/model/observed"
)

const proxyPort = 20000

func (s *movingService) addServiceConnect() {
	s.tasks[0].Containers = append(s.tasks[0].Containers, awsapi.Container{Name: "ecs-service-connect-a"})
}

func calledBy(addr string, port int) []observed.Outsider {
	return []observed.Outsider{{Address: netip.MustParseAddr(addr), Port: port, First: time.Unix(1e9, 0), Last: time.Unix(1e9, 0)}}
}

// addStoppedTask adds a task of the first service.
func (m *moveState) addStoppedTask(t *testing.T, addr string, stoppedAt float64) {
	t.Helper()
	task := &awsapi.Task{CreatedAt: 1, StoppedAt: stoppedAt}
	text := `[{"Details": [{"Name": "privateIPv4Address", "Value": "` + addr + `"}]}]`
	if err := json.Unmarshal([]byte(text), &task.Attachments); err != nil {
		t.Fatal(err)
	}
	m.network.tasks = append(m.network.tasks, ownedTask{task, m.services[0].owner()})
}

func tcpFrom(port int, peer string) inspect.GroupRule {
	rule := inspect.GroupRule{Protocol: "tcp", From: port, To: port}
	if strings.HasPrefix(peer, "sg-") {
		rule.Groups = []string{peer}
	} else {
		rule.Ranges = []string{peer}
	}
	return rule
}

func (m *moveState) setRules(group string, rules ...inspect.GroupRule) {
	m.network.SetGroup(inspect.SecurityGroup{ID: group, Ingress: rules})
}

// api has Service Connect, and the group sg-api, which opens its port to the VPC.
func TestMove_Closing(t *testing.T) {
	const revoke = "revoke-security-group-ingress --group-id sg-api --protocol tcp --port 8080 --cidr 10.0.0.0/16"
	const allowOther = "authorize-security-group-ingress --group-id sg-api --protocol tcp --port 8080 --source-group sg-other"
	report := func(m *moveState) *observed.Sockets { return &m.observed.Sockets[0] }
	for _, tc := range []struct {
		name       string
		change     func(m *moveState)
		want, none string
	}{
		{name: "no caller outside", change: func(*moveState) {}, want: revoke, none: "authorize"},
		{name: "an unknown address", change: func(m *moveState) { report(m).Callers = calledBy("10.0.9.9", 8080) },
			want: "api 6: callers outside the mesh use the rule for port 8080 in sg-api: 10.0.9.9", none: "revoke"},
		{name: "an unknown address with an earlier call", change: func(m *moveState) {
			callers := append(calledBy("10.0.9.9", 0), calledBy("10.0.9.9", 8080)...)
			callers[0].Last = callers[1].Last.Add(-time.Hour)
			report(m).Callers = callers
			m.now = callers[1].Last.Add(time.Second)
		}, want: "10.0.9.9, last seen 1s ago", none: "last seen 1h"},
		{name: "an unknown address before -since", change: func(m *moveState) {
			report(m).Callers = calledBy("10.0.9.9", 8080)
			m.since = time.Unix(1e9+1, 0)
		}, want: revoke, none: "10.0.9.9"},
		{name: "an unknown address with its own rule", change: func(m *moveState) {
			report(m).Callers = calledBy("10.0.9.9", 8080)
			m.setRules("sg-api", tcpFrom(8080, vpcBlock), tcpFrom(8080, "10.0.9.0/24"))
		}, want: revoke, none: "10.0.9.0/24"},
		{name: "a function through Service Connect's listener", change: func(m *moveState) {
			m.addInterface("10.0.9.9", "AWS Lambda VPC ENI-report", "sg-other")
			report(m).Callers = calledBy("10.0.9.9", 0)
		}, want: "by 10.0.9.9 (AWS Lambda VPC ENI-report) | aws ec2 " + allowOther + " | aws ec2 " + revoke, none: "api 7"},
		{name: "a caller with only a group of the mesh", change: func(m *moveState) {
			m.addInterface("10.0.9.9", "bastion", "sg-mesh")
			report(m).Callers = calledBy("10.0.9.9", 8080)
		}, want: "10.0.9.9 (bastion) has no security group that sets it apart", none: "revoke"},
		{name: "a task from before its sidecar", change: func(m *moveState) {
			report(m).Callers = calledBy("10.0.9.9", 8080)
			report(m).Callers[0].Owner = m.services[0].owner()
		}, want: revoke, none: "10.0.9.9"},
		{name: "the same without a controller", change: func(m *moveState) {
			report(m).Callers = calledBy("10.0.9.9", 8080)
			m.addStoppedTask(t, "10.0.9.9", 1e9-30)
		}, want: revoke, none: "10.0.9.9"},
		{name: "such a task while it drains", change: func(m *moveState) {
			m.addStoppedTask(t, "10.0.9.9", 0)
			m.network.tasks[0].LastStatus = "DEACTIVATING"
		}, want: "whose tasks without the sidecar still drain", none: "revoke"},
		{name: "a later user of such a task's address", change: func(m *moveState) {
			report(m).Callers = calledBy("10.0.9.9", 8080)
			m.addStoppedTask(t, "10.0.9.9", 1e9-600)
		}, want: "10.0.9.9, last seen", none: "revoke"},
		{name: "a scheduled task", change: func(m *moveState) {
			m.addInterface("10.0.9.9", "a later user of the address", "sg-other")
			report(m).Callers = calledBy("10.0.9.9", 8080)
			report(m).Callers[0].Owner = observed.Owner{Group: "family:nightly"}
		}, want: "10.0.9.9 (ECS tasks of nightly), last seen 1h0m0s ago", none: "revoke"},
		{name: "a group with a stranger", change: func(m *moveState) { m.addInterface("10.0.9.9", "RDSNetworkInterface", "sg-api") },
			want: "also applies to RDSNetworkInterface, whose callers are not observed\n", none: "revoke"},
		{name: "a group with a service in audit mode", change: func(m *moveState) {
			m.add("cart", 8080)
			m.audit("cart")
			m.addTask(m.services[1], "10.0.0.2", "sg-api", "sg-mesh")
		}, want: "also applies to cart, where it is still needed", none: "revoke"},
		{name: "a load balancer that was not seen", change: func(m *moveState) { m.services[0].origin.LoadBalanced = true },
			want: "a load balancer that has no rule of its own", none: "revoke"},
		{name: "the same beside another's exception", change: func(m *moveState) {
			m.services[0].origin.LoadBalanced = true
			m.setRules("sg-api", tcpFrom(8080, vpcBlock), tcpFrom(8080, "sg-other"))
		}, want: "a load balancer that has no rule of its own", none: "revoke"},
		{name: "the same with its own rule", change: func(m *moveState) {
			m.services[0].origin.LoadBalanced = true
			m.addInterface("10.0.9.9", "ELB app/api", "sg-other")
			m.setRules("sg-api", tcpFrom(8080, vpcBlock), tcpFrom(8080, "sg-other"))
		}, want: revoke, none: "no rule of its own"},
		{name: "a caller of a service without a name", change: func(m *moveState) {
			m.table.Names = nil
			m.services[0].names = nil
			m.services[0].origin.Names = 0
			m.add("job", 80, callTo("api", 0))
		}, want: "api 6: its old path has to stay: job calls it at port 8080", none: revoke},
		{name: "too many callers", change: func(m *moveState) { report(m).Full = true }, want: "VPC Flow Logs", none: "revoke"},
		{name: "too many callers before -since", change: func(m *moveState) {
			report(m).Full = true
			m.since = m.now
		}, want: revoke, none: "VPC Flow Logs"},
		{name: "peers before -since", change: func(m *moveState) {
			report(m).Calls = []observed.DirectCall{callTo("api", 8080)}
			report(m).CallTimes = []observed.CallTime{{DirectCall: callTo("api", 8080), Last: time.Unix(1e9, 0)}}
			m.since = m.now
		}, want: revoke, none: "has to stay"},
		{name: "an error of EC2", change: func(m *moveState) { m.network.err = errors.New("timeout") }, want: "not checked", none: "revoke"},
		{name: "a call to a closed service", change: func(m *moveState) {
			m.setRules("sg-api")
			m.add("job", 80, observed.DirectCall{Host: "api", Port: 8080}, callTo("api", 0), callTo("api", 8080))
		}, want: "warning: its security groups are closed", none: "api:8080, "},
		{name: "a destination before -since", change: func(m *moveState) {
			report(m).Destinations = calledBy("10.0.9.9", 5432)
			m.since = m.now
		}, want: revoke, none: "10.0.9.9"},
		{name: "an exception", change: func(m *moveState) { m.setRules("sg-api", tcpFrom(8080, "sg-other")) },
			want: "api 7:  | still open, without intentions, to sg-other at port 8080", none: "revoke"},
		{name: "the ports of Service Connect's listener", change: func(m *moveState) {
			m.setRules("sg-api", inspect.GroupRule{Protocol: "tcp", From: 30000, To: 65535, Groups: []string{"sg-mesh"}})
		}, want: "--port 30000-65535 --source-group sg-mesh", none: "api 7"},
		{name: "a prefix list", change: func(m *moveState) {
			m.setRules("sg-api", inspect.GroupRule{Protocol: "tcp", From: 8080, To: 8080, PrefixLists: []string{"pl-1"}})
		}, want: "PrefixListIds=[{PrefixListId=pl-1}]", none: "api 7"},
		{name: "a connection that outlives its rule", change: func(m *moveState) {
			m.setRules("sg-api")
			report(m).Callers = calledBy("10.0.9.9", 8080)
			report(m).Callers[0].Open = true
		}, want: "api 6: its rules are closed, but connections from before stay open", none: "api 7"},
	} {
		m := &moveState{now: time.Unix(1e9+3600, 0)}
		m.add("api", 8080)
		m.services[0].addServiceConnect()
		m.setRules("sg-api", tcpFrom(8080, vpcBlock))
		m.setRules("sg-mesh", tcpFrom(proxyPort, "sg-mesh"))
		m.setRules("sg-other")
		m.addTask(m.services[0], "10.0.0.1", "sg-api", "sg-mesh")
		tc.change(m)
		if got := m.text(); !strings.Contains(got, tc.want) || strings.Contains(got, tc.none) {
			t.Errorf("%s: the doctor shows\n%swant %q, and not %q", tc.name, got, tc.want, tc.none)
		}
	}
}

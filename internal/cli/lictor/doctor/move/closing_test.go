package move

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/cli/lictor/doctor/inspect"
	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/model/observed"
)

const proxyPort, listenerPort = 20000, 41234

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
		}, want: "give 10.0.9.9 (bastion) a security group that no task", none: "revoke"},
		{name: "a task from before its sidecar", change: func(m *moveState) {
			report(m).Callers = calledBy("10.0.9.9", 8080)
			report(m).Callers[0].Owner = m.services[0].owner()
		}, want: revoke, none: "10.0.9.9"},
		{name: "the same without a controller", change: func(m *moveState) {
			report(m).Callers = calledBy("10.0.9.9", 8080)
			m.addStoppedTask(t, "10.0.9.9", 1e9-30)
		}, want: revoke, none: "10.0.9.9"},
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
			want: "also applies to RDSNetworkInterface, whose callers are not observed", none: "revoke"},
		{name: "a group with a service in audit mode", change: func(m *moveState) {
			m.add("cart", 8080)
			m.audit("cart")
			m.addTask(m.services[1], "10.0.0.2", "sg-api", "sg-mesh")
		}, want: "also applies to cart, where it is still needed", none: "revoke"},
		{name: "a load balancer that was not seen", change: func(m *moveState) { m.services[0].origin.LoadBalanced = true },
			want: "add a rule for the load balancer", none: "revoke"},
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

// host and firewall are a model of security groups that shares no code with the doctor.
type host struct {
	addr   string
	groups []string
}

// modelRule has the ports 0 to 0 for all protocols.
type modelRule struct {
	group    string
	from, to int
	peer     string
}

type firewall map[modelRule]bool

func (f firewall) admits(from, to host, port int) bool {
	for r := range f {
		block, _ := netip.ParsePrefix(r.peer)
		isPeer := slices.Contains(from.groups, r.peer) || block.Contains(netip.MustParseAddr(from.addr))
		if slices.Contains(to.groups, r.group) && isPeer && (r.to == 0 || r.from <= port && port <= r.to) {
			return true
		}
	}
	return false
}

// run runs a command of the AWS CLI, and fails where EC2 does.
func (f firewall) run(line string) error {
	words := strings.Fields(line)
	value := func(option string) string { return words[slices.Index(words, option)+1] }
	if value("--protocol") == "udp" {
		return nil
	}
	rule := modelRule{group: value("--group-id"), peer: words[len(words)-1]}
	if value("--protocol") != "all" {
		ports := strings.Split(value("--port"), "-")
		rule.from, _ = strconv.Atoi(ports[0])
		rule.to, _ = strconv.Atoi(ports[len(ports)-1])
	}
	revokes := strings.HasPrefix(words[2], "revoke")
	if f[rule] != revokes {
		return errors.New("the rule is missing, or a duplicate")
	}
	f[rule] = true
	if revokes {
		delete(f, rule)
	}
	return nil
}

func (f firewall) describe(m *moveState, groups []string) {
	for _, id := range groups {
		var rules []inspect.GroupRule
		for r := range f {
			rule := tcpFrom(r.from, r.peer)
			rule.To = r.to
			if r.to == 0 {
				rule.Protocol = inspect.AllProtocols
			}
			if r.group == id {
				rules = append(rules, rule)
			}
		}
		slices.SortFunc(rules, func(a, b inspect.GroupRule) int { return strings.Compare(fmt.Sprint(a), fmt.Sprint(b)) })
		m.setRules(id, rules...)
	}
}

type modelCall struct {
	from, to host
	port     int
}

// vpcModel is a random VPC in which all services are enforced.
type vpcModel struct {
	state  *moveState
	groups []string
	rules  firewall
	tasks  []host      // one for each service
	calls  []modelCall // that work, and have to keep working
}

func newVPCModel(random *rand.Rand) *vpcModel {
	pick := func(list ...string) string { return list[random.IntN(len(list))] }
	v := &vpcModel{state: &moveState{}, groups: []string{"sg-a", "sg-b", "sg-c", "sg-mesh", "sg-x", "sg-y"}, rules: firewall{}}
	if random.IntN(4) > 0 {
		v.rules[modelRule{"sg-mesh", proxyPort, proxyPort, "sg-mesh"}] = true
	}
	for range 1 + random.IntN(6) {
		ports := [][2]int{{8080, 8080}, {9090, 9090}, {8000, 9999}, {1, 65535}, {0, 0}}[random.IntN(5)]
		peer := pick(vpcBlock, "0.0.0.0/0", "10.0.9.0/24", "sg-a", "sg-b", "sg-mesh", "sg-x")
		v.rules[modelRule{pick("sg-a", "sg-b", "sg-c"), ports[0], ports[1], peer}] = true
	}
	v.rules.describe(v.state, v.groups)

	for i := range 1 + random.IntN(4) {
		v.state.add(fmt.Sprint("s", i), []int{8080, 9090}[random.IntN(2)])
		s := v.state.services[i]
		s.proxies[0].Port = proxyPort
		s.addServiceConnect()
		task := host{addr: fmt.Sprint("10.0.0.", i+1), groups: []string{pick("sg-a", "sg-b", "sg-c"), "sg-mesh"}}
		v.state.addTask(s, task.addr, task.groups...)
		v.tasks = append(v.tasks, task)
	}
	for _, from := range v.tasks {
		for _, to := range v.tasks {
			v.addCall(from, to, proxyPort)
		}
	}
	for i := range random.IntN(3) {
		v.addOutsider(random, host{addr: fmt.Sprint("10.0.9.", i+1), groups: []string{pick("sg-x", "sg-y", "sg-x", "sg-a")}})
	}
	return v
}

func (v *vpcModel) addCall(from, to host, port int) bool {
	works := v.rules.admits(from, to, port)
	if works {
		v.calls = append(v.calls, modelCall{from, to, port})
	}
	return works
}

// addOutsider adds a caller of some tasks. Some have no network interface any more, and some are called by the others.
func (v *vpcModel) addOutsider(random *rand.Rand, from host) {
	if random.IntN(4) > 0 {
		v.state.addInterface(from.addr, "a host", from.groups...)
		for _, task := range v.tasks {
			v.addCall(task, from, 5432)
		}
	}
	for i, to := range v.tasks {
		port := v.state.services[i].appPorts()[0]
		reported := []int{port, 0, 9100}[random.IntN(3)]
		if reported == 9100 { // of metrics
			port = reported
		}
		if random.IntN(2) == 0 && v.addCall(from, to, port) {
			report := &v.state.observed.Sockets[i]
			report.Callers = append(report.Callers, calledBy(from.addr, reported)...)
		}
	}
}

// doctor returns the progress of all services, and the commands in the order in which they are printed.
func (v *vpcModel) doctor() (all []moveProgress, commands []string) {
	v.rules.describe(v.state, v.groups)
	v.state.text()
	for _, s := range v.state.services {
		all = append(all, v.state.progress(s))
	}
	var out strings.Builder
	Config{Env: &command.Env{Out: &out}}.showServices(all)
	for line := range strings.Lines(out.String()) {
		if _, next, _ := strings.Cut(line, "→ "); changesRule(next) {
			commands = append(commands, next)
		}
	}
	return all, commands
}

// No command of the doctor fails an observed call, and no task reaches the application of a service that it calls closed.
func TestMove_ClosingAgainstModel(t *testing.T) {
	const seeds = 1000
	closed, services, commandsRun := 0, 0, 0
	for seed := range uint64(seeds) {
		v := newVPCModel(rand.New(rand.NewPCG(seed, 0))) //nolint:gosec // a seeded test
		_, commands := v.doctor()
		for _, line := range commands {
			if err := v.rules.run(line); err != nil {
				t.Fatalf("seed %d: %s: %v", seed, line, err)
			}
			for _, c := range v.calls {
				if !v.rules.admits(c.from, c.to, c.port) {
					t.Fatalf("seed %d: the call %+v fails after %s", seed, c, line)
				}
			}
		}
		commandsRun += len(commands)

		all, more := v.doctor()
		if len(more) > 0 {
			t.Fatalf("seed %d: after %q the doctor also advises %q", seed, commands, more)
		}
		for i, p := range all {
			services++
			port := v.state.services[i].appPorts()[0]
			isOpen := slices.ContainsFunc(v.tasks, func(from host) bool {
				return v.rules.admits(from, v.tasks[i], port) || v.rules.admits(from, v.tasks[i], listenerPort)
			})
			if isOpen != (p.Step < closeStep) {
				t.Fatalf("seed %d: open = %t, and the doctor shows %+v", seed, isOpen, p)
			}
			if !isOpen {
				closed++
			}
		}
	}
	t.Logf("%d commands close %d of %d services", commandsRun, closed, services)
	if commandsRun < seeds || closed == services {
		t.Errorf("%d commands close %d of %d services, want some of each", commandsRun, closed, services)
	}
}

package move

import (
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/cli/lictor/doctor/inspect"
	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/observed"
)

// addClient adds a service without a port or a name, after its first deployment.
func (m *moveState) addClient(name string, calls ...observed.DirectCall) {
	m.add(name, 0, calls...).Listeners = nil
	s := m.services[len(m.services)-1]
	s.names = nil
	s.origin.Names = 0
	m.table.Names = m.table.Names[:len(m.table.Names)-1]
}

func (m *moveState) audit(name string) {
	m.intentions = append(m.intentions, (*configentry.Entry)(nil).WithMode(serviceID(name), configentry.Audit))
}

func (m *moveState) loseReport(name string) {
	m.observed.Sockets = slices.DeleteFunc(m.observed.Sockets, func(s observed.Sockets) bool { return s.Service.Name == name })
}

// shopper calls checkout on the old path. Whatever is missing, checkout stays at step 3.
func TestMove_MissingCalls(t *testing.T) {
	for _, tc := range []struct {
		name string
		lose func(m *moveState)
		want string
	}{
		{"nothing", func(*moveState) {}, "checkout 3: shopper calls it on the old path"},
		{"the report", func(m *moveState) { m.loseReport("shopper") }, "checkout 3: not observed yet: the calls of shopper"},
		{"the report of one task", func(m *moveState) {
			m.observed.Sockets[1] = observed.Sockets{Service: serviceID("shopper"), Unreported: 1}
		}, "checkout 3: not observed yet: the calls of shopper"},
		{"the report and the instance", func(m *moveState) {
			m.loseReport("shopper")
			m.services[1].proxies = nil
		}, "checkout 3: not observed yet: the calls of shopper"},
		{"an agent", func(m *moveState) {
			m.observed.Sockets[1].Calls = nil
			m.observed.Silent = 1
		}, "checkout 3: not observed yet: 1 agent did not respond in time"},
	} {
		for _, audit := range []bool{true, false} {
			m := &moveState{}
			m.add("checkout", 8080)
			m.addClient("shopper", observed.DirectCall{Host: "checkout", Port: 8080})
			if audit {
				m.audit("checkout")
			}
			tc.lose(m)
			if got := m.text(); !strings.Contains(got, tc.want) {
				t.Errorf("with %s missing and audit = %t the doctor shows\n%swant %q", tc.name, audit, got, tc.want)
			}
		}
	}
}

func TestMove_ClientBeforeSwitch(t *testing.T) {
	for reported, want := range map[bool]string{false: "shopper 2: not observed yet", true: "shopper 7"} {
		m := &moveState{}
		m.add("checkout", 8080)
		m.audit("checkout")
		m.addClient("shopper", observed.DirectCall{Host: "checkout", Port: 8080})
		m.table.Names = nil
		m.services[0].names = nil
		if !reported {
			m.loseReport("shopper")
		}
		if got := m.text(); !strings.Contains(got, want) {
			t.Errorf("with reported = %t the doctor shows\n%swant %q", reported, got, want)
		}
	}
}

// Only a report shows that the old path of nats has to stay.
func TestMove_MissingReportKeepsOldPath(t *testing.T) {
	for _, reporter := range []string{"nats", "web"} {
		for _, connects := range []bool{true, false} {
			m := &moveState{}
			m.add("nats", 4222)
			m.add("web", 80)
			nats, web := m.services[0], m.services[1]
			nats.origin.LoadBalanced = true
			nats.proxies[0].Proxy.Config = map[string]any{proxycfg.NamePortsKey: []int{80}}
			web.proxies[0].Proxy.Config = map[string]any{proxycfg.NamePortsKey: []int{4222}}
			if connects {
				nats.tasks[0].Containers = append(nats.tasks[0].Containers, awsapi.Container{Name: "ecs-service-connect-a"})
			}
			m.loseReport(reporter)
			if got, want := m.text(), "nats 6: not observed yet: not all tasks of "+reporter; !strings.Contains(got, want) {
				t.Errorf("with Service Connect = %t the doctor shows\n%swant %q", connects, got, want)
			}
		}
	}
}

func TestMove_NoReportsAfterMove(t *testing.T) {
	m := &moveState{}
	m.add("checkout", 8080)
	m.addClient("job")
	m.services[0].names[0].Fallback = false
	m.table.Names[0].Fallback = false
	m.observed = observed.List{Coverage: observed.Coverage{Silent: 1}}
	if got, want := m.text(), "checkout 6: its callers outside the mesh are unknown"; !strings.HasPrefix(got, want) {
		t.Errorf("with an open rule the doctor shows\n%swant %q", got, want)
	}
	m.network.SetGroup(inspect.SecurityGroup{ID: "sg-checkout"})
	if got, want := m.text(), "checkout 7: \njob 7: \n"; got != want {
		t.Errorf("the doctor shows\n%swant\n%s", got, want)
	}
}

func TestMove_ShowsUnobservedCallers(t *testing.T) {
	for lost, want := range map[string]string{"": "Only the observed callers have to change: web.", "job": "not observed yet: job."} {
		m := &moveState{}
		m.add("api", 8080)
		m.addClient("web", callTo("api", 8080))
		m.addClient("job")
		m.loseReport(lost)
		m.addSockets()
		m.addMesh()
		var out strings.Builder
		Config{Env: &command.Env{Out: &out}}.showCallers([]moveProgress{m.progress(m.services[1]), m.progress(m.services[2])})
		if !strings.Contains(out.String(), want) {
			t.Errorf("without the report of %q the doctor shows %q, want %q", lost, &out, want)
		}
	}
}

//go:build linux

package mover

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/test/support/harness"
)

// Deploy deploys services with a change, and waits until their old tasks have stopped.
func (m *Move) Deploy(t testing.TB, change func(*harness.ServiceSpec), services ...string) {
	t.Helper()
	began := time.Now()
	for batch := range slices.Chunk(services, m.Parallel) {
		for _, name := range batch {
			m.system.Service(name).Deploy(t, change)
			m.Deployments++
		}
		for _, name := range batch {
			harness.Await(t, "the new tasks of "+name+" are healthy", func() error {
				if state := m.system.Service(name).State(); state.Rollout != "COMPLETED" {
					return fmt.Errorf("its tasks are %+v", state.Tasks)
				}
				return nil
			})
		}
	}
	for _, name := range services {
		m.system.Service(name).AwaitSteady(t)
	}
	t.Logf("deployed %v in %v", services, time.Since(began).Round(time.Second))
}

func settingsFile(service string) string { return "services/" + service + ".hcl" }

// WithSidecar is the change of step 2: the service's pipeline runs lictor task-definition with its file in services/.
func (m *Move) WithSidecar(spec *harness.ServiceSpec) {
	spec.NoSidecar = false
	spec.ConfigFile = filepath.Join(m.Dir, settingsFile(spec.Name))
}

// WithoutSidecar undoes WithSidecar. The application listens on all addresses again.
func WithoutSidecar(spec *harness.ServiceSpec) {
	spec.NoSidecar = true
	delete(spec.Environment, "HOST")
}

// WithoutServiceConnect is the change of the clean-up.
func WithoutServiceConnect(spec *harness.ServiceSpec) { spec.ServiceConnect = false }

// Unchanged only replaces the tasks.
func Unchanged(*harness.ServiceSpec) {}

// Reconnect is step 4: it deploys services, with the settings that a report has for them. An application that has to bind 127.0.0.1
// gets that in HOST, or in HOST_9000 for a further port.
func (m *Move) Reconnect(t testing.TB, report Report, services ...string) {
	t.Helper()
	m.Deploy(t, func(spec *harness.ServiceSpec) {
		settings := report.Of(spec.Name).Settings
		if len(settings.Upstreams) > 0 {
			t.Fatalf("%s is to call %v at localhost, which no application of a test can", spec.Name, settings.Upstreams)
		}
		if len(settings.NamePorts) == 0 {
			return
		}

		m.Changed[spec.Name] = settings
		m.set(t, spec.Name, "name_ports", strings.ReplaceAll(fmt.Sprint(settings.NamePorts), " ", ", "))
		if settings.Listen != "" {
			m.set(t, spec.Name, "listen", `"`+settings.Listen+`"`)
		}
		for _, port := range settings.Loopback {
			variable := "HOST"
			if port != spec.Port {
				variable = fmt.Sprint("HOST_", port)
			}
			spec.Environment[variable] = "127.0.0.1"
		}
	}, services...)
}

// set adds or replaces a setting of a service.
func (m *Move) set(t testing.TB, service, name, value string) {
	t.Helper()
	m.Edit(t, settingsFile(service), `(?m)^`+name+` .*\n`, "")
	m.Edit(t, settingsFile(service), `\z`, name+" = "+value+"\n")
}

package move

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/cli/lictor"
	"github.com/lictor/lictor/internal/cli/lictor/doctor/inspect"
	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/observed"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/internal/task/ecsconfig"
)

// web calls db. Each event is followed by the step of db.
func TestMove_Steps(t *testing.T) {
	scope := tenancy.Scope{Partition: tenancy.DefaultName, Namespace: tenancy.DefaultName}
	db := &movingService{id: configentry.Service{Name: "db", Scope: scope}, origin: lictor.Origin{Cluster: "c", Service: "DB", Names: 2}}
	web := &movingService{id: configentry.Service{Name: "web", Scope: scope}, origin: lictor.Origin{Cluster: "c", Service: "Web"}}
	mode := (*configentry.Entry)(nil).WithMode(db.id, configentry.Audit)
	m := &moveState{services: []*movingService{db, web}, intentions: []*configentry.Entry{mode}}
	old := []*inspect.Task{{TaskARN: "c/old"}}
	containers := []awsapi.Container{{Name: ecsconfig.SidecarContainer}, {Name: "ecs-service-connect-a"}}
	moved := []*inspect.Task{{TaskARN: "c/new", Containers: containers}}
	proxy := &api.AgentService{Meta: map[string]string{"task-id": "new"}, Proxy: &api.AgentServiceConnectProxyConfig{LocalServicePort: 1}}
	names := []configentry.Name{{Name: "db", Port: 1, Service: "db"}, {Name: "db.shop", Port: 1, Service: "db"}}
	call := observed.Call{Source: web.id, Destination: db.id, Forecast: observed.Forecast{Audit: true, Denies: observed.All}}
	deny := func(name string) []*configentry.Entry {
		source := configentry.Source{Name: name, Namespace: scope.Namespace, Partition: scope.Partition, Action: configentry.Deny}
		return []*configentry.Entry{(*configentry.Entry)(nil).WithSource(db.id, source, nil)}
	}
	for i, event := range []struct {
		do   func()
		step int
		want string
	}{
		{func() { web.tasks = old }, 1, "no task runs"},
		{func() { db.tasks = slices.Concat(old, moved) }, 1, "missing in 1 of 2 tasks → deploy DB with services/db.*, unless"},
		{func() { db.tasks = moved }, 1, "lictor doctor -role db"},
		{func() { db.proxies, db.names = []*api.AgentService{proxy}, names[:1] }, 2, "not observed yet"},
		{func() { db.reported = true }, 2, "1 of its 2 names → lictor apply names"},
		{func() { db.origin.Owner = "import" }, 2, "1 of its 2 names → lictor apply -owner names names"},
		{func() { m.tableOwner = "import+services.yaml" }, 2, "beside services.yaml, and run lictor apply -owner import mesh"},
		{func() { db.names = names }, 4, "not observed: Web may"},
		{func() { m.observed.OldPaths = []observed.OldPath{{Source: web.id, Destination: db.id, Unknown: 1}} }, 3, "web has not reported"},
		{func() { m.observed.OldPaths[0].Connections = 2 }, 3, "old path → aws ecs update-service --cluster c --service Web"},
		{func() { web.tasks, m.observed.OldPaths = moved, nil }, 3, "not observed yet: the calls of web"},
		{func() { web.reported = true }, 4, "no call was observed"},
		{func() { m.observed.Calls = []observed.Call{call} }, 4, "deny calls of web → consul intention suggest"},
		{func() { m.observed.Calls[0].Forecast.Denies = observed.None }, 5, "service-intentions/db.hcl"},
		{func() { db.origin.Owner = "import-abc" }, 5, "lictor apply -owner import-abc mesh"},
		{func() { web.tasks = nil }, 4, "can be a caller: Web"},
		{func() { m.intentions = nil }, 6, "until they reach step 2: Web"},
		{func() { web.tasks = moved }, 6, "revoke-security-group-ingress --group-id sg-db --protocol tcp --port 1 --cidr 10.0.0.0/16"},
		{func() { m.observed.Calls[0].Forecast = observed.Forecast{Denies: observed.All} }, 5, "deny the observed calls of web"},
		{func() { m.intentions = deny("*") }, 5, "deny the observed calls of web"},
		{func() { m.intentions = deny("web") }, 6, "revoke-security-group-ingress"},
		{func() { db.tasks = old }, 1, "consul intention audit db"},
		{func() {}, 1, "remove the denials that step 6 added to mesh/service-intentions/db.hcl"},
		{func() { db.tasks, web.tasks = moved, old }, 6, "until they reach step 2: Web"},
		{func() { m.network.SetGroup(inspect.SecurityGroup{ID: "sg-db"}) }, 7, ""},
	} {
		event.do()
		m.addMesh()
		if len(db.proxies) > 0 {
			m.addOwnGroups()
		}
		p := m.progress(db)
		if text := p.Obstacle + " → " + strings.Join(p.Next, "; "); p.Step != event.step || !strings.Contains(text, event.want) {
			t.Errorf("after event %d db is at step %d: %s\nwant %d and %q", i, p.Step, text, event.step, event.want)
		}
	}
}

// An intention shows that a service may call, although no call was observed.
func TestMove_CallerWithoutName(t *testing.T) {
	service := func(name string) *movingService {
		config := map[string]any{proxycfg.NamePortsKey: []int{1, 3}, proxycfg.OwnPortsKey: []int{3}}
		proxy := &api.AgentServiceConnectProxyConfig{DestinationServiceName: name, Config: config}
		containers := []awsapi.Container{{Name: ecsconfig.SidecarContainer}, {Name: "ecs-service-connect-a"}}
		return &movingService{
			id: configentry.Service{Name: name, Scope: tenancy.Default}, tasks: []*inspect.Task{{TaskARN: "c/1", Containers: containers}},
			proxies: []*api.AgentService{{Meta: map[string]string{"task-id": "1"}, Proxy: proxy}},
		}
	}
	db, job := service("db"), service("job")
	rule := func(from, to string, action configentry.Action) []*configentry.Entry {
		source := configentry.Source{Name: from, Namespace: tenancy.DefaultName, Partition: tenancy.DefaultName, Action: action}
		return []*configentry.Entry{(*configentry.Entry)(nil).WithSource(service(to).id, source, nil)}
	}
	allowed := rule("job", "db", configentry.Allow)
	at := func(port int) []configentry.Name { return []configentry.Name{{Name: "db", Port: port, Service: "db"}} }
	forOthers := []configentry.Name{{Name: "db", Port: 2, Service: "db", Namespace: "default", CallerNamespace: "a"}}
	for name, c := range map[string]struct {
		table      []configentry.Name
		intentions []*configentry.Entry
		held       bool
	}{
		"published":               {at(1), allowed, false},
		"allowed":                 {at(2), allowed, true},
		"no intention":            {at(2), nil, false},
		"denied":                  {at(2), rule("job", "db", configentry.Deny), false},
		"collision":               {at(3), allowed, true},
		"port of another service": {append(at(1), configentry.Name{Name: "db", Port: 2, Service: "admin"}), allowed, true},
		"another namespace":       {forOthers, allowed, false},
	} {
		m := &moveState{services: []*movingService{db, job}, intentions: c.intentions}
		m.table.Names, db.names = c.table, c.table[:1]
		m.observed.Calls = []observed.Call{{Source: serviceID("web"), Destination: db.id, Forecast: observed.Forecast{Denies: observed.None}}}
		m.addMesh()
		if p := m.progress(db); (p.Step < enforceStep) != c.held || strings.Contains(p.Obstacle, "calls of job") != c.held {
			t.Errorf("%s: %+v, want held back: %t", name, p, c.held)
		}
		m.observed.OldPaths = []observed.OldPath{{Source: job.id, Destination: db.id, Connections: 1}}
		if p := m.progress(db); c.held && p.Next[0] != "lictor explain job db" {
			t.Errorf("%s: %+v, but a restart cannot help", name, p)
		}
	}
}

func TestMove_LateCaller(t *testing.T) {
	db := &movingService{id: configentry.Service{Name: "db", Scope: tenancy.Default}, names: []configentry.Name{{Name: "db"}}}
	for fields, want := range map[string]bool{
		`"Mode": "audit"`: false,
		`"Sources": [{"Name": "job", "Action": "allow"}]`: false,
		`"Sources": [{"Name": "web", "Action": "allow"}]`: true,
		`"Sources": [{"Name": "*", "Action": "deny"}]`:    true,
	} {
		e, err := inspect.DecodeEntry([]byte(`{"Kind": "service-intentions", "Name": "db", ` + fields + "}"))
		if err != nil {
			t.Fatal(err)
		}
		for _, tasks := range [][]*inspect.Task{nil, {{TaskARN: "c/old"}}} {
			job := &movingService{id: configentry.Service{Name: "job", Scope: tenancy.Default}, tasks: tasks}
			m := &moveState{services: []*movingService{db, job}, intentions: []*configentry.Entry{e}}
			m.addMesh()
			if p := m.progress(job); strings.HasPrefix(p.Next[0], "first set name_ports to [] in the files in services/ for job:") != want {
				t.Errorf("with %s: %+v, want a first deployment without names: %t", fields, p, want)
			}
		}
	}
}

// The servers omit the default scope of a source.
func TestMove_StoredDenial(t *testing.T) {
	e, err := inspect.DecodeEntry([]byte(`{"Kind": "service-intentions", "Name": "db", "Sources": [{"Name": "job", "Action": "deny"}]}`))
	if err != nil {
		t.Fatal(err)
	}
	m := &moveState{intentions: []*configentry.Entry{e}}
	m.addMesh()
	if !m.mesh.Rules(e.Destination()).DeniesByName(serviceID("job")) {
		t.Errorf("DeniesByName(job, db) = false with %+v, want true", e.ServiceIntentions.Sources)
	}
}

func TestMove_StartingTask(t *testing.T) {
	for age, want := range map[time.Duration]string{time.Second: "api 6: ", time.Hour: "api 1: the mesh has no healthy instance for 1 of 2"} {
		m := &moveState{now: time.Unix(1e9, 0)}
		m.add("api", 80)
		s := m.services[0]
		s.tasks = append(s.tasks, &inspect.Task{TaskARN: "c/2", Containers: s.tasks[0].Containers, CreatedAt: 1e9 - age.Seconds()})
		if got := m.text(); !strings.Contains(got, want) || strings.Contains(got, "still starting: 1 task") != (age == time.Second) {
			t.Errorf("beside an unregistered task of the age %v the doctor shows\n%swant %q, and a note for a new one", age, got, want)
		}
	}
}

// After a pilot, stock is enforced. The deployment that moves the calls to cache also moves those to stock.
func TestMove_AllowsBeforeEachDeployment(t *testing.T) {
	m := &moveState{intentions: []*configentry.Entry{(*configentry.Entry)(nil).WithMode(serviceID("cache"), configentry.Audit)}}
	m.add("cache", 11211)
	m.add("stock", 8080)
	m.add("worker", 80, callTo("cache", 11211), callTo("stock", 8080))
	const deploy = "deploy worker with name_ports = [8080, 11211]"
	const allow = `first add worker to mesh/service-intentions/stock.hcl, with Action = "allow", and run lictor apply mesh`
	if got := m.text(); strings.Count(got, allow+" | "+deploy) != 2 || strings.Contains(got, "cache.hcl") {
		t.Errorf("the report is\n%swant %q before both deployments", got, allow)
	}

	source := configentry.Source{Name: "worker", Namespace: tenancy.DefaultName, Partition: tenancy.DefaultName, Action: configentry.Allow}
	m.intentions = append(m.intentions, (*configentry.Entry)(nil).WithSource(serviceID("stock"), source, nil))
	if got := m.text(); strings.Count(got, "old path | "+deploy) != 2 {
		t.Errorf("with the intention, the report is\n%swant only the deployment", got)
	}
}

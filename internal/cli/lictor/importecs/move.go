package importecs

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/cli/lictor/taskdefinition"
	"github.com/lictor/lictor/internal/task/ecsconfig"
)

// sidecarKind is the only kind of task that can call by name.
const sidecarKind = "sidecar"

// move has all services that move into the mesh together.
type move struct {
	options
	services   []*service
	unselected []*service // left out by -cluster or -discovery-namespace
	own        []*service // Lictor's servers, controller and gateways
	notes      []string   // about the input
	incomplete bool       // services can be missing
	monitoring monitoring

	fixed       map[string]string // see fixedSettings
	sharedPorts []int             // the name ports that all services get
	partial     bool              // -only leaves out services
	oldPath     []string          // the names that -only leaves out
}

// checkSettings returns an error for settings that cannot apply to all services, or that would fail with each.
func checkSettings(s taskdefinition.Settings) error {
	switch {
	case s.EnvoyImage != "":
		return errors.New("remove the setting envoy_image: the import adds only sidecars, and -proxy envoy gives them Envoy")
	case s.Kind != sidecarKind:
		return errors.New("remove the setting kind: the import adds only sidecars")
	case s.Transparent != nil && *s.Transparent:
		return errors.New("remove the setting transparent: the import adds only sidecars without it")
	case s.Service != "" || s.Port != nil || s.TaskRole != "" || s.TokenSecret != "" || len(s.Ports)+len(s.OptionalPorts)+len(s.Apps) > 0:
		return errors.New("remove the settings service, port, ports, optional_ports, apps, task_role and token_secret: they would " +
			"apply to all imported services, but differ for each task")
	case s.LoadBalancerPort != nil && *s.LoadBalancerPort != 0:
		return errors.New("remove the setting load_balancer_port: it changes the ECS service and its security group too, " +
			"so add it to each service after the import")
	case s.ServicesFile != "":
		return errors.New("remove the setting services_file: the import takes names and ports from the services in ECS")
	case s.MeshCPU != 0:
		return errors.New("remove the setting mesh_cpu: it would starve each application whose container has no cpu, " +
			"and the other services get shares for the mesh without it")
	}
	const probe = `{"family": "probe", "cpu": "256", "memory": "512", "taskRoleArn": "arn:aws:iam::123456789012:role/probe",
		"executionRoleArn": "arn:aws:iam::123456789012:role/probe", "containerDefinitions": [{"name": "app", "image": "app",
		"entryPoint": ["app"], "portMappings": [{"containerPort": 1}]}]}`
	s.Listen, s.HealthSync, s.RolePath = cmp.Or(s.Listen, ecsconfig.ListenLoopback), nil, ""
	_, _, err := taskdefinition.Decorate([]byte(probe), s)
	return err
}

// newMove translates the services that opts selects.
func newMove(in *input, opts options) (*move, error) {
	m := &move{options: opts, notes: in.notes, incomplete: in.incomplete}
	if err := m.selectServices(in); err != nil {
		return nil, err
	}
	m.fixed = m.fixedSettings()
	if m.add {
		if err := m.checkFixedSettings(); err != nil {
			return nil, err
		}
	}
	if err := m.checkScopes(); err != nil {
		return nil, err
	}
	m.assignNames()
	if err := m.checkOnly(); err != nil {
		return nil, err
	}
	if err := m.rename(); err != nil {
		return nil, err
	}
	m.assignFamilies()
	if err := m.assignListen(); err != nil {
		return nil, err
	}
	m.decorateAll()
	m.sharedPorts = m.sharedNamePorts()
	m.applyOnly()

	for _, s := range m.imported() {
		m.reportRoutes(s)
		m.reportRisks(s)
		m.reportTask(s)
		s.reportLoadBalancers()
		s.reportLocalCalls()
		m.reportLocalSource(s)
		s.reportReadiness()
		m.reportEarlyStops(s)
		m.reportRole(s, in.deniedRoles)
		m.reportHardening(s)
		m.findUnlisted(s)
	}
	m.monitoring = m.findDependents(in)
	m.reportLogs()
	return m, nil
}

// decorateAll repeats after a failure: a service that cannot be imported takes its names out of the table, and its ports out of the
// other definitions.
func (m *move) decorateAll() {
	for failed := true; failed; {
		failed = false
		m.checkAliases()
		for _, s := range m.services {
			if s.problem != "" {
				continue
			}
			if err := m.decorate(s); err != nil {
				s.problem, s.output, s.aliases, failed = oneLine(err.Error()), nil, nil, true
			}
		}
	}
}

// selectServices adds the services of -cluster and -discovery-namespace, and notes about the others.
func (m *move) selectServices(in *input) error {
	var clusters, otherClusters, otherServices, own []string
	for _, ecs := range in.services {
		s := newService(in, ecs, m.earlier.service(ecs))
		switch {
		case m.from != "" && m.cluster != "" && m.cluster != ecs.clusterID() && m.cluster != ecs.clusterName():
			m.unselected, otherClusters = append(m.unselected, s), append(otherClusters, ecs.clusterID())
		case s.definition != nil && s.definition.runsLictor():
			m.own, own = append(m.own, s), append(own, ecs.ServiceName)
		case m.namespace != "" && !slices.ContainsFunc(s.namespaces, func(n string) bool { return strings.EqualFold(n, m.namespace) }):
			m.unselected, otherServices = append(m.unselected, s), append(otherServices, ecs.ServiceName)
		default:
			m.services, clusters = append(m.services, s), append(clusters, ecs.clusterID())
		}
	}
	switch {
	case len(m.services)+len(otherServices) == 0 && len(own) > 0:
		return fmt.Errorf("the cluster has only Lictor's own services (%s): import the cluster of your applications", join(own))
	case len(m.services)+len(otherServices) == 0:
		return fmt.Errorf("no service is in the cluster %q: the input has %s", m.cluster, join(otherClusters))
	case len(m.services) == 0:
		return fmt.Errorf("no service is in the namespace %q", m.namespace)
	}
	if len(own) > 0 {
		m.notes = append(m.notes, "Lictor's own services need no sidecar, and are left out: "+join(own))
	}
	if len(otherClusters) > 0 {
		m.notes = append(m.notes, "-cluster leaves out the services of "+join(otherClusters))
	}
	if len(otherServices) > 0 {
		m.notes = append(m.notes, "-discovery-namespace leaves out "+join(otherServices))
	}
	if len(unique(clusters)) > 1 {
		m.notes = append(m.notes, "the services of "+join(clusters)+" join one mesh and can call each other; "+
			"if these are separate environments, import each with -cluster")
		for _, s := range m.services {
			s.label = s.ecs.clusterName() + "/" + s.label
		}
	}
	slices.SortStableFunc(m.services, func(a, b *service) int { return cmp.Compare(a.ecs.ServiceName, b.ecs.ServiceName) })
	return nil
}

func (m *move) imported() []*service {
	return slices.DeleteFunc(slices.Clone(m.services), func(s *service) bool { return !s.imported() })
}

func (m *move) hasHTTP() bool {
	return slices.ContainsFunc(m.services, func(s *service) bool { return s.servesHTTP() && len(s.aliases) > 0 }) ||
		slices.ContainsFunc(m.earlier.Services, func(s *recordedService) bool { return s.HTTP && len(s.Names) > 0 })
}

// decorate chooses the settings of s, and adds the mesh to its task definition.
func (m *move) decorate(s *service) error {
	text, err := s.definitionText()
	if err != nil {
		return err
	}
	t := m.settings
	t.Service, t.RolePath = s.name, ""
	t.LaunchType = cmp.Or(t.LaunchType, s.ecs.LaunchType)
	if len(s.ports) > 0 {
		t.Port = &s.ports[0].number
	} else {
		t.Rollback = nil // it gets no calls to be judged by
	}
	for _, p := range s.ports {
		if len(s.ports) > 1 || s.deployed != nil && len(s.deployed.Service.Ports) > 0 {
			t.Ports = append(t.Ports, fmt.Sprint(p.name, ":", p.number))
		}
	}
	t.OptionalPorts = s.optionalPortsSetting()
	s.keepDeployed(&t)
	m.setNames(s, &t)
	if err := m.omitOwnPorts(s, &t); err != nil {
		return err
	}
	if ports := m.collisions(s); len(s.ports) == 0 && len(ports) > 0 && t.Listen != "" {
		return fmt.Errorf("a container maps port %s, which the proxy needs for names: import with -listen %s=%s if the service calls "+
			"no name at that port", join(ports), s.name, listenUnchanged)
	}
	// The caller's proxy applies timeouts and retries, and a service that nobody calls by name is a caller.
	if s.earlier != nil {
		t.Proxy = cmp.Or(t.Proxy, s.earlier.Proxy) // its lines stay as they are
	} else if s.servesHTTP() || len(s.aliases) == 0 && m.hasHTTP() {
		t.Proxy = cmp.Or(t.Proxy, ecsconfig.ProxyEnvoy)
	}
	if m.logsIn() {
		if s.role, err = m.taskRole(s); err != nil {
			return err
		}
		if s.definition.TaskRoleARN == "" {
			t.TaskRole = s.role
		}
	}
	if s.definition.ExecutionRoleARN != "" {
		t.ExecutionRole = "" // the task's own has the permissions for its images and secrets
	}
	s.settings = t
	if s.output, s.notes, err = taskdefinition.Decorate(text, t); err != nil {
		return err
	}
	s.config, err = (&definition{Family: s.family, text: s.output}).meshConfig()
	return err
}

// definitionText returns the task definition with the service's family.
func (s *service) definitionText() ([]byte, error) {
	if s.family == s.definition.Family {
		return s.definition.text, nil
	}
	var outer map[string]any
	if err := json.Unmarshal(s.definition.text, &outer); err != nil {
		return nil, err
	}
	inner, wrapped := outer["taskDefinition"].(map[string]any)
	if !wrapped {
		inner = outer
	}
	inner["family"] = s.family
	return json.Marshal(outer)
}

// reportTask adds the open points of the new task definition.
func (m *move) reportTask(s *service) {
	if s.staysOpen() {
		s.warn("", closedInVain)
	}
	if s.generatedName {
		s.warn("", generatedName)
	}
	for _, c := range s.definition.containers() {
		if len(c.PortMappings) == 0 && len(s.settings.NamePorts) > 0 && !taskdefinition.IsHelper(c) {
			s.open(c.Name, "**Only mapped ports were checked**, and the container maps none. It cannot start if it listens on a name's port ("+
				join(s.settings.NamePorts)+"). In that case map the port, and import again.")
		}
	}
	if s.role != "" && slices.ContainsFunc(m.imported(), func(o *service) bool { return o != s && o.role == s.role }) {
		s.open("", "Services that share a task role can log in as each other.")
	}
	if !strings.EqualFold(s.settings.Proxy, ecsconfig.ProxyEnvoy) && s.connects && m.hasHTTP() {
		s.open("", "Calls from the built-in proxy get no HTTP timeouts or retries. `-proxy envoy` gives all tasks Envoy.")
	}
}

// unique returns the sorted values of a list, each once.
func unique[T cmp.Ordered](list []T) []T { return slices.Compact(slices.Sorted(slices.Values(list))) }

// join returns the unique values of a list, separated by commas.
func join[T cmp.Ordered](list []T) string {
	var texts []string
	for _, value := range unique(list) {
		texts = append(texts, fmt.Sprint(value))
	}
	return strings.Join(texts, ", ")
}

package leave

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/cli/lictor"
	"github.com/lictor/lictor/internal/cli/lictor/taskdefinition"
	"github.com/lictor/lictor/internal/cli/meshdir"
	"github.com/lictor/lictor/internal/diagnosis/arrival"
	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/plural"
	"github.com/lictor/lictor/internal/lib/taskdef"
	"github.com/lictor/lictor/internal/lib/textfile"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/task/ecsconfig"
)

// plan is what the command will do.
type plan struct {
	*options
	files     *entries
	world     *arrival.World // of files
	services  []*service     // that leave
	waves     [][]*service   // callers first
	cloudMap  cloudMap
	endpoints []endpoint // of all services of the clusters
}

// newPlan writes the new task definitions, and changes nothing in AWS.
func newPlan(ctx context.Context, a *account, all []*service, dirs []*meshdir.Dir, o *options) (*plan, error) {
	p := &plan{options: o, services: filter(all, (*service).inMesh)}
	if err := a.chooseSources(ctx, p.services, o.revisions); err != nil {
		return nil, err
	}
	if err := checkRevisions(all, o.revisions); err != nil {
		return nil, err
	}
	files, err := readEntries(dirs, p.services)
	if err != nil {
		return nil, err
	}
	p.files, p.world = files, newWorld(files, p.services)
	for _, s := range p.services {
		s.callers = filter(p.services, func(caller *service) bool { return p.mayCall(caller, s) })
	}
	p.waves = inWaves(p.services)
	a.readSelectors(ctx, p.services)

	for _, s := range p.services {
		if err := a.readProtection(ctx, s, o.dir); err != nil {
			return nil, err
		}
		if s.current == nil {
			s.note("its deployment controller is EXTERNAL: the command waits for task sets without the mesh, and does not check them")
			continue
		}
		if err := p.planService(s, p.usedFirst(s)); err != nil {
			return nil, fmt.Errorf("service %s: %w", s.name, err)
		}
	}

	p.cloudMap = a.readCloudMap(ctx, all, o.namespace)
	for _, s := range all {
		p.endpoints = append(p.endpoints, p.cloudMap.endpointsOf(s)...)
	}
	if err := p.checkResult(); err != nil {
		return nil, err
	}
	a.checkMetrics(ctx, p.services)
	return p, ctx.Err()
}

// usedFirst returns the names of a service in the order in which Service Connect gets them, since it has only one for each port: first
// those that the definition of a caller has, and last those that services.yaml only implies.
func (p *plan) usedFirst(s *service) []configentry.Name {
	var words []word
	for _, caller := range filter(s.callers, func(c *service) bool { return c.source.definition != nil }) {
		definition, _ := caller.source.definition.withoutMesh() // planService reports the error
		words = append(words, wordsOf(definition)...)
	}
	rank := func(n configentry.Name) int {
		switch {
		case slices.ContainsFunc(words, func(w word) bool { return w.address == address{n.Name, n.Port} }):
			return 0
		case p.files.implied[n.Name]:
			return 2
		}
		return 1
	}
	return slices.SortedStableFunc(slices.Values(p.files.namesOf(s)), func(a, b configentry.Name) int { return rank(a) - rank(b) })
}

// checkResult finds what works only with the mesh, in the definitions and settings that the new tasks get.
func (p *plan) checkResult() error {
	for _, s := range p.services {
		p.checkProtection(s)
		switch {
		case len(p.files.names) == 0:
			s.checkOldPath(s.hasServiceConnect()) // a client of Service Connect may have no name in the mesh either
		case len(p.files.namesOf(s)) > 0:
			s.checkOldPath(len(s.connectPorts()) > 0)
		}
	}
	for _, s := range p.services {
		if s.result == nil || s.original == nil || s.original.mesh == nil {
			continue
		}
		before, err := s.original.withoutMesh()
		if err != nil {
			return fmt.Errorf("service %s: %w", s.name, err)
		}
		s.settings = compareSettings(before, s.result)
		s.checkMovedPort()
		s.checkLoopback()
		p.checkCalls(s)
	}
	return nil
}

func (p *plan) planService(s *service, names []configentry.Name) error {
	definition, err := s.source.definition.withoutMesh()
	if err != nil {
		return err
	}
	lacksServiceConnect := !s.hasServiceConnect() || len(names) > 0 && len(s.connectPorts()) == 0
	if p.namespace != "" && lacksServiceConnect && s.deployedByECS() {
		s.addServiceConnect(p.namespace, names, definition)
	}
	if err := p.writeDefinition(s, definition); err != nil {
		return err
	}
	s.moveLoadBalancers(s.result)
	s.checkMappings()
	s.checkFile(definition)

	switch deployed := s.deploysResult(); {
	case deployed && s.ecs.Primary().RolloutState == rolloutFailed:
		s.note("its deployment without the mesh has failed, and is repeated")
	case deployed:
		s.definition = nil
		s.note("it is deployed already, and has %s left; edits of its earlier files have no effect", plural.Count(len(s.oldTasks), "old task"))
		return nil
	case !reflect.DeepEqual(s.result, definition):
		s.note("you have edited its file")
	}
	if !s.deployedByECS() {
		s.note("its deployment controller is %s: you have to deploy the revision that this command registers", s.ecs.DeploymentController.Type)
	}
	return nil
}

// checkFile finds a file that was replaced by another definition than the generated one.
func (s *service) checkFile(generated object) {
	var parsed struct{ ContainerDefinitions []taskdef.Container }
	if json.Unmarshal(s.definition, &parsed) == nil && slices.ContainsFunc(parsed.ContainerDefinitions, taskdefinition.IsHelper) {
		s.problem("its file still has the mesh's containers")
	}
	if family := stringAt(s.result, "family"); family != stringAt(generated, "family") {
		s.note("its file has the family %s instead of %s", family, generated["family"])
	}
}

// deploysResult reports whether the primary deployment is the planned one already.
func (s *service) deploysResult() bool {
	if s.deploysMesh() {
		return false
	}
	deployed, err := s.current.withoutMesh()
	return err == nil && reflect.DeepEqual(deployed, s.result) && len(s.changedSettings()) == 0
}

// changedSettings returns the input of UpdateService, without the task definition. ECS keeps the others from the primary deployment.
func (s *service) changedSettings() object {
	input := object{}
	if s.loadBalancers != nil {
		input["loadBalancers"] = s.loadBalancers
	}
	switch next := s.nextServiceConnect(); {
	case !s.changesServiceConnect():
	case next == nil:
		input["serviceConnectConfiguration"] = object{"enabled": false}
	default:
		input["serviceConnectConfiguration"] = next
	}
	network := s.source.NetworkConfiguration.Document
	if network != nil && !reflect.DeepEqual(network, s.ecs.Primary().NetworkConfiguration.Document) {
		input["networkConfiguration"] = network
	}
	return input
}

// protects reports whether the old tasks of a service have to outlive its deployment. An earlier run may have protected them for
// callers that have left since.
func (p *plan) protects(s *service) bool { return !p.now && len(s.callers)+len(s.protection.own) > 0 }

func (p *plan) checkProtection(s *service) {
	if count := len(s.protection.foreign); count > 0 {
		s.note("something else has protected %s from scale-in: the command waits for that to end, whatever the order",
			plural.Count(count, "old task"))
	}
	if !p.protects(s) {
		return
	}
	if s.protection.unreadable {
		s.note("not checked: whether its tasks protect themselves, which the command overrides; that needs ecs:GetTaskProtection")
	}
	switch room := s.room(); {
	case room == s.ecs.DesiredCount:
	case room == 0 && s.gainsNames() && len(s.callers) > 0:
		s.problem("its maximumPercent lets no new task start before the old ones stop, and new callers cannot find the old ones")
	default:
		s.note("its maximumPercent lets only %d of %d new tasks start before the old ones stop", room, s.ecs.DesiredCount)
	}
}

// writeDefinition sets the service's new task definition from its file, which it writes if there is none. The name has the present
// revision, so that the file of an earlier rehearsal cannot bring back an old image.
func (p *plan) writeDefinition(s *service, definition object) error {
	var generated bytes.Buffer
	encoder := json.NewEncoder(&generated)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", "  ")
	if err := encoder.Encode(definition); err != nil {
		return err
	}

	revision := strings.ReplaceAll(s.source.name(), ":", ".")
	if s.serviceConnect != nil {
		revision += ".service-connect" // its ports have names
	}
	s.file = filepath.Join(s.directory(p.dir), revision+".json")
	text, err := lictor.ReadBounded(s.file, maxFileBytes)
	if errors.Is(err, fs.ErrNotExist) {
		text = generated.Bytes()
		err = errors.Join(os.MkdirAll(filepath.Dir(s.file), 0o700), os.WriteFile(s.file, text, 0o600))
	}
	if err != nil {
		return err
	}
	text, err = textfile.Decode(text) // the user may have edited it
	if err == nil {
		err = json.Unmarshal(text, &s.definition)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", s.file, err)
	}
	s.result, err = awsapi.DecodeDocument(text)
	return err
}

// objects returns the objects in the list at key.
func objects(parent object, key string) (found []object) {
	list, _ := parent[key].([]any)
	for _, element := range list {
		if o, ok := element.(object); ok {
			found = append(found, o)
		}
	}
	return found
}

// findMapping returns the mapping of a TCP port and its container, nil if there is none.
func findMapping(definition object, port int) (container, mapping object) {
	for _, c := range objects(definition, "containerDefinitions") {
		for _, m := range objects(c, "portMappings") {
			if fmt.Sprint(m["containerPort"]) == fmt.Sprint(port) && m["protocol"] != "udp" {
				return c, m
			}
		}
	}
	return nil, nil
}

// addServiceConnect gives the service its names in Service Connect, and names the port mappings in definition for that.
func (s *service) addServiceConnect(namespace string, names []configentry.Name, definition object) {
	own := s.mesh.Service
	var served []any
	taken := map[int]bool{}
	for _, n := range names {
		port, discoveryName := own.Port, own.Name
		if i := slices.IndexFunc(own.Ports, func(p ecsconfig.Port) bool { return p.Name == n.ServicePort }); i >= 0 {
			port = own.Ports[i].Port
			discoveryName += "-" + n.ServicePort
		}
		_, mapping := findMapping(definition, port)
		switch {
		case mapping == nil:
			s.problem("it loses the name %s:%d, since no container maps port %d", n.Name, n.Port, port)
			continue
		case taken[port]:
			s.note("it loses the name %s:%d, since Service Connect has one name for a port", n.Name, n.Port)
			continue
		case mapping["name"] == nil:
			mapping["name"] = fmt.Sprint("port-", port)
		}
		taken[port] = true
		alias := object{"dnsName": n.Name, "port": n.Port}
		served = append(served, object{"portName": mapping["name"], "discoveryName": discoveryName, "clientAliases": []any{alias}})
		s.note("it gets Service Connect, as %s:%d", n.Name, n.Port)
	}

	configuration := object{"enabled": true, "namespace": namespace}
	maps.Copy(configuration, s.nextServiceConnect()) // a client keeps its settings
	s.serviceConnect = configuration
	if len(served) == 0 {
		s.note("it gets Service Connect, as a client")
		return
	}
	s.serviceConnect["services"] = served
}

// moveLoadBalancers undoes load_balancer_port.
func (s *service) moveLoadBalancers(definition object) {
	port := s.mesh.Service.Port
	balancers := s.currentLoadBalancers()
	for i, balancer := range balancers {
		stays := slices.ContainsFunc(objects(definition, "containerDefinitions"), func(c object) bool {
			return c["name"] == balancer["containerName"]
		})
		if stays {
			continue
		}
		container, _ := findMapping(definition, port)
		if container == nil {
			s.problem("its load balancer calls the sidecar, and no other container maps port %d", port)
			return
		}
		balancers[i] = maps.Clone(balancer)
		balancers[i]["containerName"] = container["name"]
		balancers[i]["containerPort"] = port
		s.loadBalancers = balancers
		s.note("its load balancer has to reach port %d of %s again", port, container["name"])
	}
}

// checkMappings finds ports that the new definition lacks. ECS would reject it only after other services have been deployed.
func (s *service) checkMappings() {
	for _, served := range s.connectPorts() {
		if s.containerPort(served) == 0 {
			s.problem("Service Connect calls its port %s, which the file does not map", served["portName"])
		}
	}
	s.checkPortNames()
	balancers := s.loadBalancers
	if balancers == nil {
		balancers = s.currentLoadBalancers()
	}
	for _, balancer := range balancers {
		port := intAt(balancer, "containerPort")
		mapped := slices.ContainsFunc(objects(s.result, "containerDefinitions"), func(c object) bool {
			return slices.ContainsFunc(objects(c, "portMappings"), func(m object) bool { return intAt(m, "containerPort") == port })
		})
		if !mapped {
			s.problem("its load balancer calls port %d, which the file does not map", port)
		}
	}
}

// checkOldPath finds callers that cannot resolve the service without the mesh.
func (s *service) checkOldPath(inServiceConnect bool) {
	if len(s.callers) == 0 || len(s.ecs.ServiceRegistries) > 0 {
		return
	}
	if !inServiceConnect {
		s.lacksOldPath = true
		s.problem("it has no name in Service Connect or Cloud Map, so its callers cannot find it%s", serviceConnectAdvice(s))
		return
	}
	without := slices.DeleteFunc(slices.Clone(s.callers), (*service).hasServiceConnect)
	if len(without) > 0 {
		s.lacksOldPath = true
		s.problem("%s cannot find it without Service Connect%s", strings.Join(namesOf(without), ", "), serviceConnectAdvice(without...))
	}
}

// serviceConnectAdvice returns the end of a message, which is empty if the flag cannot help one of the services.
func serviceConnectAdvice(services ...*service) string {
	if slices.ContainsFunc(services, func(s *service) bool { return !s.deployedByECS() || s.serviceConnect != nil }) {
		return ""
	}
	return ": pass -service-connect NAMESPACE"
}

func (p *plan) hasProblems() bool {
	return slices.ContainsFunc(p.services, func(s *service) bool { return len(s.problems) > 0 })
}

// printServices prints a note of several services once, after them.
func (p *plan) printServices(w io.Writer) {
	noted := map[string][]string{}
	for _, s := range p.services {
		for _, note := range s.notes {
			noted[note] = append(noted[note], s.name)
		}
	}
	for _, s := range p.services {
		mark := "~"
		if s.definition == nil {
			mark = "="
		}
		command.Fprintf(w, "%s %s  %s\n", mark, s.name, s.file)
		for _, note := range s.notes {
			if len(noted[note]) == 1 {
				command.Fprintf(w, "    %s\n", note)
			}
		}
		for _, problem := range s.problems {
			command.Fprintf(w, "    ! %s\n", problem)
		}
	}
	for _, note := range slices.Sorted(maps.Keys(noted)) {
		switch names := noted[note]; len(names) {
		case 1:
		case len(p.services):
			command.Fprintf(w, "Each service: %s\n", note)
		default:
			command.Fprintf(w, "Each of %s: %s\n", strings.Join(names, ", "), note)
		}
	}
}

func (p *plan) print(w io.Writer) {
	p.printServices(w)
	if p.now {
		fmt.Fprintln(w, "\nECS replaces the old tasks in any order, so their calls can fail.")
	} else {
		fmt.Fprintln(w, "\nThe old tasks stop in this order:")
		for i, wave := range p.waves {
			command.Fprintf(w, "  %d. %s\n", i+1, strings.Join(namesOf(wave), ", "))
		}
	}
	fmt.Fprintln(w, "\nThe new tasks call each other without mutual TLS, intentions and routes, at the applications' ports.\n"+
		"Their security groups must allow that already: this command does not check them.\n"+
		"Service Connect and Cloud Map can send calls to a new task before its application listens. Those calls can fail.")
}

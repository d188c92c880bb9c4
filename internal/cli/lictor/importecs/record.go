package importecs

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/cli/lictor/taskdefinition"
	"github.com/lictor/lictor/internal/lib/textfile"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// record is what the imports into a directory have written. -add cannot take that from the other files, which belong to the user,
// nor from ECS, where the services change with each step of the move.
type record struct {
	Settings   map[string]string // those that -add has to repeat
	SharedName string            // of the security group and the policy
	NamePorts  []int             `json:",omitempty"` // in shared.*
	Services   []*recordedService
}

// recordedService is an imported service.
type recordedService struct {
	Cluster, Service    string // names in ECS
	Name, Family        string
	Role, ExecutionRole string
	NewRole             bool   `json:",omitempty"` // shared.* creates Role
	Proxy, Listen       string `json:",omitempty"` // Listen is that of -listen SERVICE=MODE
	HTTP                bool   `json:",omitempty"`
	Ports               []int  `json:",omitempty"`

	Names []recordedName `json:",omitempty"` // the user may have removed them from the table since
}

type recordedName struct {
	Name string
	Port int
}

func (a alias) recorded() recordedName { return recordedName{a.host, a.number} }

func readRecord(dir string) (*record, error) {
	path := filepath.Join(dir, recordFile)
	text, err := textfile.Read(path)
	if errors.Is(err, fs.ErrNotExist) {
		if _, err := os.Stat(filepath.Join(dir, reportFile)); err == nil {
			return nil, fmt.Errorf("-add: %s is missing: restore it, or import into a new directory with -only", path)
		}
		return nil, fmt.Errorf("-add: %s has no earlier import: pass its directory as -o, or leave out -add", dir)
	}
	if err != nil {
		return nil, err
	}
	r := &record{}
	if err := json.Unmarshal(text, r); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	for _, s := range r.Services {
		if s == nil || s.Name == "" || notInName.MatchString(s.Name) { // it becomes a part of paths
			return nil, fmt.Errorf("%s has a service without a valid name: restore the file", path)
		}
	}
	return r, nil
}

// service returns the record of an ECS service, nil if it was not imported.
func (r *record) service(ecs *ecsService) *recordedService {
	for _, s := range r.Services {
		if s.Cluster == ecs.clusterName() && s.Service == ecs.ServiceName {
			return s
		}
	}
	return nil
}

// named returns the service with a name in the mesh, nil if there is none.
func (r *record) named(name string) *recordedService {
	for _, s := range r.Services {
		if s.Name == name {
			return s
		}
	}
	return nil
}

// destination returns the service to which a name and port lead, nil if no import has written them.
func (r *record) destination(name recordedName) *recordedService {
	for _, s := range r.Services {
		if slices.Contains(s.Names, name) {
			return s
		}
	}
	return nil
}

// namePorts returns the ports of the names of all services but one, which can be nil.
func (r *record) namePorts(except *recordedService) (ports []int) {
	for _, s := range r.Services {
		for _, name := range s.Names {
			if s != except {
				ports = append(ports, name.Port)
			}
		}
	}
	return ports
}

// fixedSettings returns the settings on which the services of one directory have to agree.
func (m *move) fixedSettings() map[string]string {
	var clusters []string
	for _, s := range m.services {
		clusters = append(clusters, s.ecs.clusterID())
	}
	fixed := map[string]string{
		"-tool": m.tool, "-cluster": join(clusters), "-security-group": m.securityGroup, "-permissions-boundary": m.boundary,
	}
	settings := settingsObject(withoutVariable(m.settings))
	for key, value := range settings.At {
		fixed[key] = fmt.Sprint(value)
	}
	maps.DeleteFunc(fixed, func(_, value string) bool { return value == "" })
	return fixed
}

// withoutVariable returns t without what can differ between the imports into a directory.
func withoutVariable(t taskdefinition.Settings) taskdefinition.Settings {
	t.Region = "" // it can come from the environment, and the cluster's ARN has it
	for _, scope := range []*string{&t.Partition, &t.Namespace} {
		if *scope == tenancy.DefaultName {
			*scope = ""
		}
	}
	for _, image := range []*string{&t.ConsulECSImage, &t.ConsulECSEnvoyImage} { // upgrades change the tag
		name := strings.LastIndexByte(*image, '/') + 1
		if tag := strings.IndexAny((*image)[name:], ":@"); tag >= 0 {
			*image = (*image)[:name+tag]
		}
	}
	return t
}

// checkFixedSettings returns an error if the settings differ from those of the earlier import.
func (m *move) checkFixedSettings() error {
	if m.earlier.Settings["kind"] == "dataplane" || m.earlier.Settings["envoy_image"] != "" { // written by 0.7.0 and earlier
		return fmt.Errorf("-add: the import in %s has -kind dataplane or -envoy-image, which no longer exist: import into a new "+
			"directory, with -proxy envoy for Envoy. That converts the services that are already in the mesh", m.out)
	}

	var differences []string
	for _, key := range unique(slices.Concat(slices.Collect(maps.Keys(m.fixed)), slices.Collect(maps.Keys(m.earlier.Settings)))) {
		if old := m.earlier.Settings[key]; old != m.fixed[key] {
			differences = append(differences, fmt.Sprintf("%s was %q, and is now %q", key, old, m.fixed[key]))
		}
	}
	if len(differences) == 0 {
		return nil
	}
	return fmt.Errorf("-add needs the settings of the import in %s: %s. Repeat its flags, or import into a new directory",
		m.out, strings.Join(differences, "; "))
}

// record returns the earlier record with the services and names of this import. New services come last, since CloudFormation's
// logical IDs of the new roles are their positions.
func (m *move) record() *record {
	r := &record{Settings: m.fixed, SharedName: m.earlier.SharedName, NamePorts: m.sharedPorts}
	if !m.add {
		r.SharedName = m.resourceName(m.services[0], "tasks")
	}
	for _, old := range m.earlier.Services {
		r.Services = append(r.Services, new(*old))
	}
	for _, s := range m.added() {
		r.Services = append(r.Services, s.record())
	}
	for _, s := range m.imported() {
		recorded := r.service(s.ecs)
		for _, a := range s.newAliases() {
			recorded.Names = append(slices.Clip(recorded.Names), a.recorded())
		}
	}
	return r
}

func (s *service) record() *recordedService {
	r := &recordedService{
		Cluster: s.ecs.clusterName(), Service: s.ecs.ServiceName, Name: s.name, Family: s.family,
		Role: s.role, NewRole: s.settings.TaskRole != "", ExecutionRole: cmp.Or(s.definition.ExecutionRoleARN, s.settings.ExecutionRole),
		Proxy: s.settings.Proxy, Listen: s.listen, HTTP: s.servesHTTP(),
	}
	for _, p := range s.ports {
		r.Ports = append(r.Ports, p.number)
	}
	return r
}

// added returns the imported services that no earlier import has.
func (m *move) added() []*service {
	return slices.DeleteFunc(m.imported(), func(s *service) bool { return s.earlier != nil })
}

// newAliases returns the names of s that no earlier import has written.
func (s *service) newAliases() []alias {
	return slices.DeleteFunc(slices.Clone(s.aliases), func(a alias) bool {
		return s.earlier != nil && slices.Contains(s.earlier.Names, a.recorded())
	})
}

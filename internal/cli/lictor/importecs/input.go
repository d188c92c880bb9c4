package importecs

import (
	"cmp"
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
)

// The types have the fields of the APIs of ECS and Cloud Map. encoding/json ignores the case of keys.

type ecsService struct {
	ServiceName, ServiceARN, ClusterARN, Cluster, Status, TaskDefinition, LaunchType string

	ServiceConnectConfiguration *connectConfig // in the input of create-service
	Deployments                 []struct {
		Status, TaskDefinition      string
		ServiceConnectConfiguration *connectConfig
	}
	TaskSets             []struct{ Status, TaskDefinition string }
	ServiceRegistries    []registry
	LoadBalancers        []loadBalancer
	NetworkConfiguration struct {
		AWSVPCConfiguration struct {
			Subnets, SecurityGroups []string
			AssignPublicIP          string
		}
	}
	DeploymentController    struct{ Type string }
	DeploymentConfiguration struct {
		Strategy              string
		MinimumHealthyPercent *int
		Alarms                struct {
			AlarmNames []string
			Enable     bool
		}
	}
	VPCLatticeConfigurations []struct{}

	file string // "" for the API
}

type loadBalancer struct {
	TargetGroupARN string
	ContainerPort  int
}

type registry struct {
	RegistryARN         string
	Port, ContainerPort int
}

type connectConfig struct {
	Enabled                                  bool
	Namespace                                string // name or ARN
	Services                                 []connectService
	LogConfiguration, AccessLogConfiguration map[string]any
}

type connectService struct {
	PortName, DiscoveryName string
	ClientAliases           []struct {
		DNSName          string
		Port             int
		TestTrafficRules testTrafficRules
	}
	IngressPortOverride int
	Timeout             struct{ IdleTimeoutSeconds, PerRequestTimeoutSeconds *int }
	TLS                 map[string]any
}

type testTrafficRules struct {
	Header struct {
		Name  string
		Value struct{ Exact string }
	}
}

// clusterID returns the ARN or the name of the service's cluster.
func (s *ecsService) clusterID() string { return cmp.Or(s.ClusterARN, s.Cluster, "default") }

func (s *ecsService) clusterName() string { return resourceID(s.clusterID()) }

// connect returns the settings of Service Connect, nil if it is off.
func (s *ecsService) connect() *connectConfig {
	config := s.ServiceConnectConfiguration
	for _, d := range s.Deployments {
		if d.Status == "PRIMARY" && d.ServiceConnectConfiguration != nil {
			config = d.ServiceConnectConfiguration
		}
	}
	if config == nil || !config.Enabled {
		return nil
	}
	return config
}

// definitionID returns the ARN, FAMILY:REVISION or FAMILY of the task definition. With an external controller a task set has it.
func (s *ecsService) definitionID() string {
	id := s.TaskDefinition
	for _, set := range s.TaskSets {
		if set.Status == "PRIMARY" || id == "" {
			id = cmp.Or(set.TaskDefinition, id)
		}
	}
	return id
}

type definition struct {
	TaskDefinitionARN, Family, TaskRoleARN, ExecutionRoleARN, NetworkMode string

	Revision             int
	ContainerDefinitions []struct {
		Name, Image          string
		PortMappings         []portMapping
		Environment, Command json.RawMessage

		User, ReadonlyRootFilesystem any // files for Terraform can have other types than the API
	}

	text []byte // as lictor task-definition takes it
	err  error  // why text is unusable
}

type portMapping struct {
	Name, Protocol, AppProtocol, ContainerPortRange string
	ContainerPort                                   json.Number // files for Terraform can have it in quotes
}

func (m portMapping) tcpPort() int {
	port, err := m.ContainerPort.Int64()
	if err != nil || strings.EqualFold(m.Protocol, "udp") {
		return 0
	}
	return int(port)
}

type cloudMapService struct {
	ID, ARN, Name, NamespaceID string
	DNSConfig                  struct {
		NamespaceID, RoutingPolicy string
		DNSRecords                 []struct{ Type string }
	}
	HealthCheckConfig map[string]any
}

type cloudMapNamespace struct{ ID, ARN, Name, Type string }

type ecsCluster struct {
	ClusterARN             string
	ServiceConnectDefaults struct{ Namespace string }
}

// input is what is known of an ECS cluster.
type input struct {
	services    []*ecsService
	definitions []*definition
	clusters    []ecsCluster
	registries  []cloudMapService
	namespaces  []cloudMapNamespace
	notes       []string // about what was not imported
	listed      []string // the ARNs in the output of list-services
	deniedRoles []string // the ARNs of task roles that IAM denies iam:GetRole on themselves
	incomplete  bool     // services can be missing

	alarms                 []alarm
	policies               []scalingPolicy
	hasAlarms, hasPolicies bool // the lists were read, or a note says why not
}

// miss adds a note about a part of the input that can have had services.
func (in *input) miss(format string, args ...any) {
	in.notes, in.incomplete = append(in.notes, fmt.Sprintf(format, args...)), true
}

// resourceID returns the last part of an ARN, or a name unchanged.
func resourceID(arn string) string { return arn[strings.LastIndexByte(arn, '/')+1:] }

// definition returns the task definition with an ID, nil if there is none. One without a revision stands for all of its family.
func (in *input) definition(id string) (found *definition) {
	family, revision, exact := strings.Cut(resourceID(id), ":")
	for _, d := range in.definitions {
		if d.TaskDefinitionARN == id && id != "" {
			return d
		}
		matches := d.Family == family && (!exact || d.Revision == 0 || fmt.Sprint(d.Revision) == revision)
		if matches && (found == nil || d.Revision > found.Revision) {
			found = d
		}
	}
	return found
}

func (in *input) registry(arn string) *cloudMapService {
	for i, r := range in.registries {
		if cmp.Or(r.ID, resourceID(r.ARN)) == resourceID(arn) {
			return &in.registries[i]
		}
	}
	return nil
}

// namespace returns the Cloud Map namespace with an ID or ARN, nil if it is unknown.
func (in *input) namespace(id string) *cloudMapNamespace {
	for i, n := range in.namespaces {
		if cmp.Or(n.ID, resourceID(n.ARN)) == resourceID(id) {
			return &in.namespaces[i]
		}
	}
	return nil
}

// connectNamespace returns the name of the namespace of Service Connect; its ARN or "" if the name is unknown.
func (in *input) connectNamespace(s *ecsService, config *connectConfig) string {
	namespace := config.Namespace
	for _, c := range in.clusters {
		if s.ClusterARN == "" || c.ClusterARN == s.ClusterARN {
			namespace = cmp.Or(namespace, c.ServiceConnectDefaults.Namespace)
		}
	}
	if n := in.namespace(namespace); n != nil {
		return n.Name
	}
	return namespace
}

func (s *cloudMapService) namespaceID() string { return cmp.Or(s.NamespaceID, s.DNSConfig.NamespaceID) }

var accountInARN = regexp.MustCompile(`^arn:([a-z-]+):[^:]+:[^:]*:([0-9]{12}):`)

// accountOf returns the partition of AWS and the account of the first ARN that has them.
func accountOf(arns ...string) (partition, account string) {
	for _, arn := range arns {
		if m := accountInARN.FindStringSubmatch(arn); m != nil {
			return m[1], m[2]
		}
	}
	return "", ""
}

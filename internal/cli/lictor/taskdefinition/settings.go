package taskdefinition

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/lictor/lictor/internal/cli/lictor"
	"github.com/lictor/lictor/internal/lib/containerimage"
	"github.com/lictor/lictor/internal/lib/fields"
	"github.com/lictor/lictor/internal/lib/textfile"
	"github.com/lictor/lictor/internal/task/aclsetup"
)

// Kinds of tasks.
const (
	clientKind    = "client"
	sidecarKind   = "sidecar"
	dataplaneKind = "dataplane" // only that of an input
)

// taskSettings are the settings of lictor task-definition. Each is a flag, and a key of the file of -config.
type taskSettings struct {
	Kind  string `json:"kind"` // chooseKind has the default
	Proxy string `json:"proxy"`
	Drain *bool  `json:"drain"`
	Reset bool   `json:"reset"`

	Rollback             *bool   `json:"rollback"`
	LoadBalancerPort     *int    `json:"load_balancer_port"`
	LoadBalancerPortName *string `json:"load_balancer_port_name"`

	Harden       *bool `json:"harden"`
	AgentsWait   *bool `json:"agents_wait"`
	StartTimeout *int  `json:"start_timeout"`
	MeshCPU      int   `json:"mesh_cpu"`

	Service    string   `json:"service"`
	Port       *int     `json:"port"`
	Ports      []string `json:"ports"`
	Tags       []string `json:"tags"`
	Meta       []string `json:"meta"`
	Upstreams  []string `json:"upstreams"`
	NamePorts  []int    `json:"name_ports"`
	Listen     string   `json:"listen"`
	Outside    string   `json:"outside"`
	Apps       []string `json:"apps"`
	HealthSync []string `json:"health_sync"`
	PublicPort int      `json:"public_listener_port"`
	LogLevel   string   `json:"log_level"`
	LogGroup   string   `json:"log_group"`
	Region     string   `json:"region"`

	OptionalPorts []string `json:"optional_ports"`
	ServicesFile  string   `json:"services_file"`

	SidecarLogGroup string `json:"sidecar_log_group"`

	ServerAddr    string   `json:"server_addr"`
	GRPCPort      int      `json:"grpc_port"`
	RetryJoin     []string `json:"retry_join"`
	Datacenter    string   `json:"datacenter"`
	Partition     string   `json:"partition"`
	Namespace     string   `json:"namespace"`
	Login         *bool    `json:"login"` // nil is true
	ClientMethod  string   `json:"client_method"`
	ServiceMethod string   `json:"service_method"`
	ServerID      string   `json:"server_id"`
	RolePath      string   `json:"role_path"`

	CASecret      string `json:"ca_secret"`
	HTTPSCASecret string `json:"https_ca_secret"`
	GossipSecret  string `json:"gossip_key_secret"`
	TokenSecret   string `json:"token_secret"`
	FollowSecrets bool   `json:"follow_secrets"`

	ShutdownDelay string `json:"shutdown_delay"`
	LaunchType    string `json:"launch_type"`
	Transparent   *bool  `json:"transparent"`
	Arch          string `json:"arch"`
	TaskRole      string `json:"task_role"`
	ExecutionRole string `json:"execution_role"`
	CPU           string `json:"cpu"`
	Memory        string `json:"memory"`

	ConsulImage         string `json:"consul_image"`
	ConsulECSImage      string `json:"consul_ecs_image"`
	ConsulECSEnvoyImage string `json:"consul_ecs_envoy_image"`
	EnvoyImage          string `json:"envoy_image"`
	Script              bool   `json:"script"`

	readImage func(image, architecture string) (containerimage.Config, error) // may be nil
}

func (s *taskSettings) withoutAgent() bool { return s.Kind == sidecarKind || s.Kind == controllerKind }

// Types of settings.
type settingKind uint8

const (
	textSetting settingKind = iota
	numberSetting
	boolSetting
	listSetting
)

// setting is the flag for a field of taskSettings.
type setting struct {
	flag, key string
	kind      settingKind
	usage     string
}

var taskSettingFlags = []setting{
	{"kind", "kind", textSetting,
		"The `kind` of task: sidecar, client or controller (default: sidecar, or client for a task with a client agent)"},
	{"proxy", "proxy", textSetting,
		"The `name` of the proxy, for -kind sidecar. builtin carries HTTP, gRPC and TCP. envoy adds routes, " +
			"sticky sessions, retries, and access rules by HTTP path or header (default: builtin, or envoy with -envoy-image)"},
	{"drain", "drain", boolSetting,
		"Add the container consul-ecs-drain. When the task stops, it delays the application's SIGTERM until callers no " +
			"longer use the task. Use -drain=false to leave it out"},
	{"rollback", "rollback", boolSetting,
		"Give a new revision a tenth of the calls at first, and withdraw it if it fails more often than the old revision. " +
			"Needs -kind sidecar. It skips a task without a port. Use -rollback=false to turn it off again"},
	{"load-balancer-port", "load_balancer_port", numberSetting,
		"Let the sidecar receive a load balancer's calls on this `port`, so that it can measure them. With -listen, this " +
			"can be the service's own port. Needs -kind sidecar. Use 0 to turn it off again. Example: -load-balancer-port 20080"},
	{"load-balancer-port-name", "load_balancer_port_name", textSetting,
		"Give the sidecar's mapping of -load-balancer-port this `name`, for VPC Lattice and ECS Service Gateway, which select " +
			"a port by name. Use an empty name to remove it again. Example: -load-balancer-port-name sidecar"},
	{"harden", "harden", boolSetting,
		"Run consul-ecs-drain and the sidecar without root and with a read-only file system. This is the default for -kind " +
			"sidecar, but does not apply to a sidecar with -name-port or -transparent. Use -harden=false if they need to write " +
			"files, or to open ports below 1024"},
	{"agents-wait", "agents_wait", boolSetting,
		"With -name-port or -transparent, start FireLens and known monitoring agents after the sidecar. This is the default " +
			"for -kind sidecar. Use -agents-wait=false to start them first, and to keep the sidecar's log in FireLens"},
	{"start-timeout", "start_timeout", numberSetting,
		"Stop a starting task if it cannot reach the servers, or is denied, for this many `seconds`. With 0, the task keeps " +
			"waiting (default: 180)"},
	{"reset", "reset", boolSetting,
		"Ignore the mesh settings that the task definition already has, and use only the options and -config"},
	{"service", "service", textSetting, "The `name` of the service in the mesh (default: the task family in lower case)"},
	{"services-file", "services_file", textSetting,
		"Read the service's calls and protocol from this `file`. It gets all ports of the services that it calls as -name-port, and " +
			"-rollback for HTTP and gRPC. Those two settings override the file. Example: -services-file mesh/services.yaml"},
	{"port", "port", numberSetting, "The `port` on which the application listens (default: its only TCP port mapping)"},
	{"named-port", "ports", listSetting,
		"Name one of the service's several ports, as `name:port`. The first is the default port, unless you set -port. " +
			"Needs -kind sidecar. Can be repeated. Example: -named-port grpc:9090"},
	{"optional-port", "optional_ports", listSetting,
		"Keep the task healthy while this `port` of the service is closed. Use none if all ports count. Needs -kind sidecar. Can be " +
			"repeated (default: the ports of monitoring agents, and of containers that are not essential)"},
	{"tag", "tags", listSetting, "Register the service in the mesh with this `tag`. Can be repeated. Example: -tag v2"},
	{"meta", "meta", listSetting,
		"Register the service in the mesh with this metadata, as `key=value`. Can be repeated. Example: -meta team=shop"},
	{"upstream", "upstreams", listSetting,
		"Let the application call another service at a port of localhost. The full form is " +
			"`name[.namespace[.partition]]:port[:datacenter]`. Can be repeated. Example: -upstream api:9191"},
	{"name-port", "name_ports", listSetting,
		"Let the application call services by host name at this `port`, such as 8080 for http://api:8080. You list the host " +
			"names in the config entry proxy-defaults. The service's own port needs -listen. Needs -kind sidecar. Can be repeated. " +
			"Use -name-port none to drop the ports of -config and of the task definition"},
	{"listen", "listen", textSetting,
		"If the application itself listens on a -name-port, this `mode` frees the port for the proxy. With loopback, you " +
			"make the application listen on 127.0.0.1. With port:N, you move it to port N. With trace, Lictor makes it listen " +
			"on 127.0.0.1 for you"},
	{"outside", "outside", textSetting,
		"With -listen, the `state` of the application's port for clients outside the mesh, such as load balancers: open or " +
			"closed (default: open)"},
	{"app", "apps", listSetting,
		"Start this `container` only after the proxy is ready. Can be repeated (default: all containers but log routers and " +
			"known monitoring agents)"},
	{"health-sync", "health_sync", listSetting,
		"Send calls to the task only while this `container` is healthy. Use none to ignore all containers. Can be repeated " +
			"(default: the application's essential containers that have a health check)"},
	{"public-listener-port", "public_listener_port", numberSetting,
		"The `port` on which the proxy receives calls from other tasks of the mesh (default: 20000)"},
	{"log-level", "log_level", textSetting, "The log `level` of the mesh's containers: TRACE, DEBUG, INFO, WARN or ERROR"},
	{"log-group", "log_group", textSetting, "The `name` of the CloudWatch log group for containers that have no logConfiguration"},
	{"sidecar-log-group", "sidecar_log_group", textSetting,
		"Send the logs of the mesh's containers to the existing CloudWatch log group with this `name`. Their metrics then " +
			"reach CloudWatch even if the application logs elsewhere. The execution role must be able to write to the group. " +
			"Use none to log as the application does, and to get no note about it"},
	{"region", "region", textSetting, "The AWS `region` of the log groups (default: AWS_REGION)"},
	{"server-addr", "server_addr", textSetting,
		"The `URL` at which tasks log in to the Lictor servers. Example: -server-addr https://server.lictor.internal:8501"},
	{"grpc-port", "grpc_port", numberSetting,
		"The gRPC `port` of the servers, for -kind sidecar or controller (default: 8503, or 8502 if -server-addr uses http)"},
	{"retry-join", "retry_join", listSetting,
		"For -kind client, the `address` of a server that the agent joins, or a query that begins with provider=aws. Can be " +
			"repeated"},
	{"datacenter", "datacenter", textSetting, "The datacenter `name` that the servers are configured with (default: dc1)"},
	{"partition", "partition", textSetting, "Put the task in this `partition` of the mesh. Partitions keep teams or environments apart"},
	{"namespace", "namespace", textSetting, "Put the service in this `namespace` of the mesh. This is not a Cloud Map namespace"},
	{"login", "login", boolSetting,
		"Log in to the servers with the task role. Use -login=false if the servers run without access control (ACLs)"},
	{"client-method", "client_method", textSetting,
		"For -kind client, the `name` of the auth method with which the agent logs in " +
			"(default: " + aclsetup.DefaultClientMethod + ")"},
	{"service-method", "service_method", textSetting,
		"The `name` of the auth method with which the service logs in (default: " +
			aclsetup.DefaultServiceMethod + ")"},
	{"server-id", "server_id", textSetting,
		"The server ID that the servers expect in a login. Use the `value` of server_id from their Terraform module or from " +
			"lictor setup"},
	{"ca-secret", "ca_secret", textSetting, "The `ARN` of the secret with the CA certificate that Consul agents use among themselves"},
	{"https-ca-secret", "https_ca_secret", textSetting,
		"The `ARN` of the secret with the CA certificate that verifies -server-addr (default: trust public CAs)"},
	{"gossip-key-secret", "gossip_key_secret", textSetting,
		"For -kind client, the `ARN` of the secret with the gossip key, which encrypts messages between agents"},
	{"token-secret", "token_secret", textSetting,
		"For a controller that does not log in with its task role, the `ARN` of the secret with a management token"},
	{"role-path", "role_path", textSetting, "With -token-secret, let the roles at this IAM `path` log in (default: /consul-ecs/)"},
	{"follow-secrets", "follow_secrets", boolSetting,
		"Let the task read the secrets with its task role, and reload the CA certificate when it changes"},
	{"shutdown-delay", "shutdown_delay", textSetting,
		"Keep the application running for this `duration` after ECS sends SIGTERM. This wraps its entryPoint. Example: " +
			"-shutdown-delay 10s (default: the container consul-ecs-drain delays the shutdown)"},
	{"launch-type", "launch_type", textSetting,
		"The launch `type`: FARGATE, EC2 or MANAGED_INSTANCES (default: as in the task definition, or FARGATE if the task " +
			"can run there)"},
	{"transparent", "transparent", boolSetting,
		"Redirect all of the task's traffic to its proxy. The application then calls http://NAME.virtual.consul. Needs EC2 " +
			"and -kind sidecar"},
	{"arch", "arch", textSetting, "The CPU `architecture` of the task: amd64 or arm64 (default: as in the task definition)"},
	{"task-role", "task_role", textSetting, "The `ARN` of the task role. The task logs in to the mesh with this role"},
	{"execution-role", "execution_role", textSetting, "The `ARN` of the execution role. ECS reads the secrets with this role"},
	{"cpu", "cpu", textSetting, "The CPU `units` of the whole task. Example: -cpu 512"},
	{"mesh-cpu", "mesh_cpu", numberSetting,
		"The CPU `units` that the mesh's containers get beside those of your containers. Set it only if the application's container " +
			"has cpu too, since a busy proxy would otherwise starve it (default: if your containers have cpu, a part moves from the largest)"},
	{"memory", "memory", textSetting, "The memory of the whole task in `MiB`. Example: -memory 1024"},
	{"consul-image", "consul_image", textSetting,
		"The consul `image` that lictor publish has pushed. It has the programs consul and consul-ecs"},
	{"consul-ecs-image", "consul_ecs_image", textSetting,
		"The consul-ecs `image` that lictor publish has pushed. The sidecar runs this image"},
	{"consul-ecs-envoy-image", "consul_ecs_envoy_image", textSetting,
		"The sidecar's `image` with -proxy envoy (default: -consul-ecs-image with -envoy added to the repository's name)"},
	{"envoy-image", "envoy_image", textSetting,
		"The Envoy `image`, for -kind client (default: " + defaultEnvoyImage + ")"},
	{"script", "script", boolSetting,
		"Start the client agent with the shell script from Consul's guide for ECS, in place of consul-ecs client"},
}

const (
	defaultEnvoyImage   = "docker.io/envoyproxy/envoy:v1.40.2" // the newest release that the tests run with
	maxTaskSettingsFile = 64 << 10
)

// flagValues maps keys of the file to the values of flags.
type flagValues map[string]any

// register registers a flag for each setting. Parsing stores the values in g.
func (g flagValues) register(fs *flag.FlagSet) {
	for _, s := range taskSettingFlags {
		switch s.kind {
		case boolSetting:
			fs.BoolFunc(s.flag, s.usage, func(text string) error {
				value, err := strconv.ParseBool(text)
				g[s.key] = value
				return err
			})
		default:
			fs.Func(s.flag, s.usage, func(text string) error { return g.add(s, text) })
		}
	}
}

func (g flagValues) add(s setting, text string) error {
	switch s.kind {
	case numberSetting:
		n, err := strconv.Atoi(text)
		if err != nil {
			return fmt.Errorf("%q is not a number", text)
		}
		g[s.key] = float64(n)
	case listSetting:
		list, _ := g[s.key].([]any)
		g[s.key] = append(list, text)
	default:
		g[s.key] = text
	}
	return nil
}

// settings merges the flags with the settings of a file, unless its name is empty. Flags override the file.
func (g flagValues) settings(file string) (*taskSettings, error) {
	var s taskSettings
	if file != "" {
		text, err := lictor.ReadBounded(file, maxTaskSettingsFile)
		if err == nil {
			text, err = textfile.Decode(text)
		}
		if err == nil {
			err = fields.File(text, &s)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
	}
	if ports, _ := g["name_ports"].([]any); slices.Equal(ports, []any{none}) {
		g = maps.Clone(g)
		delete(g, "name_ports")
		s.NamePorts = []int{} // nil would inherit those of the input
	}
	if wrong, _ := fields.Fill(g, maxTaskSettingsFile, &s); len(wrong) > 0 {
		return nil, errors.New(wrong[0])
	}
	return &s, nil
}

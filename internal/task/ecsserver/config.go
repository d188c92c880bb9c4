package ecsserver

// ConfigVariable is the environment variable with the Config of a task, as JSON.
const ConfigVariable = "LICTOR_SERVER"

// Config is what deploy/terraform/servers passes to lictor ecs-server. It has no secret values.
type Config struct {
	Node, Datacenter string
	DNSName          string // in certificates
	Servers          int

	DataDir   string // of this server; its old and new task both mount it
	SharedDir string // all servers mount it
	FilesDir  string // of this task, for certificates and configuration

	Secrets SecretARNs
	// CreateSecrets makes the first server fill the secrets that have no value.
	CreateSecrets bool

	Bucket         string
	BackupMinutes  int
	RestoreFrom    string // "", "none", "latest", a key in Bucket, or s3://BUCKET/KEY
	SettleSeconds  int    // how long DNS needs to list a healthy server
	Agent, Overlay map[string]any
}

// SecretARNs name the secrets of a cluster in Secrets Manager. It has either CAKey, or ServerCert and ServerKey.
type SecretARNs struct{ CACert, CAKey, ServerCert, ServerKey, GossipKey, ManagementToken string }

// PlaneVariable is the environment variable with the PlaneConfig of a task, as JSON.
const PlaneVariable = "LICTOR_CONTROL_PLANE"

// PlaneConfig is what deploy/terraform/control-plane passes to lictor ecs-control-plane. It has no secret values, and nothing that
// differs between tasks or changes with their number.
type PlaneConfig struct {
	Datacenter string
	DNSName    string // in certificates

	DataDir  string // on the task's own disk
	FilesDir string // of this container, for certificates and configuration
	AuditDir string // a volume of the task that the audit container mounts too; "" without that container

	Secrets SecretARNs
	// CreateSecrets makes the first server fill the secrets that have no value.
	CreateSecrets bool

	Bucket      string
	BackupDays  int    // how long one snapshot a day is kept; 0 is 30
	RestoreFrom string // for a bucket without a cluster: "", a key in Bucket, or s3://BUCKET/KEY
	// Join has addresses of a running cluster. While the bucket has no cluster, tasks join that one and never start their own.
	Join []string

	// Controller has the ECS clusters for which the leader does the controller's work.
	Controller []ControlledCluster

	// Timers are for tests; 0 is the default.
	Timers struct{ SnapshotSeconds, StatusSeconds, MissingSeconds int }

	Agent, Overlay map[string]any
}

// ControlledCluster is an ECS cluster whose tasks are in the mesh.
type ControlledCluster struct {
	ARN       string
	Partition string // "" without partitions
	RolePath  string // IAM path of the task roles that may log in; "" is /consul-ecs/
	ServerID  string // what tasks sign into their logins
}

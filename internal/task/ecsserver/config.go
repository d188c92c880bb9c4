// Package ecsserver has lictor ecs-control-plane, the first process of a server's task in deploy/terraform/control-plane (decision 96).
package ecsserver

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
	// Join must be empty. 0.7.0's templates set it, and fill it while servers move from the module servers.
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

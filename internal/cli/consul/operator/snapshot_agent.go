package operator

import (
	"context"
	"flag"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/cli/apiconn"
	"github.com/lictor/lictor/internal/cli/awscreds"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/fields"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/procgroup"
	"github.com/lictor/lictor/internal/lib/strict"
	"github.com/lictor/lictor/internal/lib/textfile"
	"github.com/lictor/lictor/internal/lib/uuid"
)

// agentConfig is the block snapshot_agent of a configuration file. The names are those of Consul's.
type agentConfig struct {
	HTTPAddr, Token, Datacenter                      string
	CAFile, CAPath, CertFile, KeyFile, TLSServerName string
	LicensePath                                      string // without effect: there is no license
	Login                                            snapshotLogin
	Log                                              struct {
		Level          string
		EnableSyslog   bool
		SyslogFacility string
	}
	Snapshot           snapshotSettings
	BackupDestinations destinations

	// The only destination, from flags and from files without backup_destinations.
	LocalStorage                    localStorage
	AWSStorage                      awsStorage
	AzureBlobStorage, GoogleStorage map[string]string
}

// destinations is the block backup_destinations. Azure and Google are not supported, but Consul's example has their empty blocks.
type destinations struct {
	LocalStorage                    []localStorage
	AWSStorage                      []awsStorage
	AzureBlobStorage, GoogleStorage []map[string]string
}

type localStorage struct{ Path string }

// snapshotSettings is the block snapshot.
type snapshotSettings struct {
	Interval         time.Duration // 0 is a single snapshot
	Retain           int           // 0 keeps all
	Stale            bool
	Service          string
	DeregisterAfter  time.Duration
	LockKey          string
	MaxFailures      int
	LocalScratchPath string
}

// awsStorage is the block aws_storage.
type awsStorage struct {
	AccessKeyID, SecretAccessKey, SessionToken string
	RoleARN, RoleSessionName                   string
	WebIdentityTokenFile, STSEndpoint          string
	IAMEndpoint                                string // without effect, like its flag
	S3Region, S3Bucket, S3Endpoint             string
	S3KeyPrefix                                *string // nil means defaultKeyPrefix
	S3ForcePathStyle, S3ServerSideEncryption   bool
	S3EnableKMS                                bool
	S3KMSKey                                   string
	S3StaticSnapshotName                       string
}

func snapshotAgent() *command.Command {
	var b apiconn.Base
	var files, directories command.ListFlag
	meta := command.PairsFlag{Sep: "="}
	var flags *flag.FlagSet
	c := agentConfig{}
	var credentials awscreds.Options
	return &command.Command{
		Name: "agent", Short: "Save snapshots periodically to a directory or to S3",
		Long: "If several snapshot agents run, only the one that holds the lock saves. Each registers itself as a service, with a check " +
			"that is critical while saving fails. Without -aws-s3-bucket, snapshots are written to -local-path. In a configuration file, " +
			"backup_destinations can list several local_storage and aws_storage blocks; if one fails, the others still get the snapshot.\n\n" +
			"The token needs acl:write, and write access to sessions, to the key of -lock-key and to the service of -service. S3 needs " +
			"s3:PutObject, s3:AbortMultipartUpload, s3:DeleteObject and s3:ListBucket, and with a KMS key also kms:GenerateDataKey and " +
			"kms:Decrypt. Object Lock works.",
		Flags: func(fs *flag.FlagSet) {
			flags = fs
			b.Server(fs)
			fs.Var(&files, "config-file", "JSON or HCL `file` with a snapshot_agent block, which flags override; can be repeated")
			fs.Var(&directories, "config-dir", "`directory` with configuration files; can be repeated")
			fs.Var(&meta, "login-meta", "`key=value` metadata to add to the description of the token from -login-auth-method; can be repeated")
			c.register(fs)
			credentials.RegisterProfile(fs, "aws-profile")
		},
		Run: func(ctx context.Context, env *command.Env, args []string) error {
			if len(args) > 0 {
				return command.Errorf("Too many arguments (expected 0, got %d)", len(args))
			}
			if err := c.load(flags, files, directories); err != nil {
				return err
			}
			if meta.Pairs != nil {
				c.Login.Meta = meta.Pairs
			}
			if err := c.Login.check(); err != nil {
				return err
			}
			log, closer, err := openSnapshotLog(env, logging.Config{Level: c.Log.Level, Syslog: c.Log.EnableSyslog, SyslogFacility: c.Log.SyslogFacility})
			if err != nil {
				return err
			}
			defer closer.Close()
			ctx, stop := procgroup.Context(ctx)
			defer stop()
			b.Answer, b.Wait = snapshotTimeout, apiconn.MaxWait
			// Snapshots matter most while the servers' bucket fails. The servers never grant a lock that is not saved.
			b.OnUnsaved = func(text string) bool {
				log.warnf("The servers have not saved a write of the snapshot agent: %s", text)
				return true
			}
			to, err := c.storage(ctx, env, credentials)
			if err != nil {
				return command.Errorf("Error opening storage: %w", err)
			}
			read := b.Read(ctx)
			read.AllowStale = read.AllowStale || c.Snapshot.Stale
			s := saver{snapshotSettings: c.Snapshot, env: env, read: read, to: to, log: log, id: c.Snapshot.Service + "-" + uuid.New()}
			for {
				in, err := c.Login.open(ctx, env, &b, flags)
				if err != nil {
					return err
				}
				if err := s.runIn(ctx, in); err != nil || c.Snapshot.Interval == 0 || ctx.Err() != nil {
					return err
				}
			}
		},
	}
}

func (c *agentConfig) register(fs *flag.FlagSet) {
	s, a := &c.Snapshot, &c.AWSStorage
	c.Login.register(fs)
	fs.StringVar(&c.Log.Level, "log-level", "INFO", "log `level`: INFO, WARN or ERROR")
	fs.BoolVar(&c.Log.EnableSyslog, "syslog", false, "log to syslog as well")
	fs.StringVar(&c.Log.SyslogFacility, "syslog-facility", "LOCAL0", "syslog `facility`")
	fs.DurationVar(&s.Interval, "interval", time.Hour, "`time` between snapshots; 0 saves one snapshot and exits")
	fs.IntVar(&s.Retain, "retain", 30, "`number` of snapshots to keep; 0 keeps all")
	fs.IntVar(&s.MaxFailures, "max-failures", 3, "`number` of consecutive failed snapshots after which another snapshot agent may take over")
	fs.StringVar(&s.LockKey, "lock-key", "consul-snapshot/lock", "KV `key` of the lock that decides which snapshot agent saves snapshots")
	fs.StringVar(&s.Service, "service", "consul-snapshot", "service `name` under which the snapshot agent registers itself")
	fs.DurationVar(&s.DeregisterAfter, "deregister-after", 72*time.Hour,
		"`time` after which an unhealthy snapshot agent is deregistered from the catalog")
	fs.StringVar(&s.LocalScratchPath, "local-scratch-path", "",
		"`directory` for snapshots before they are uploaded to S3 (default: the system's temporary directory)")
	fs.StringVar(&c.LocalStorage.Path, "local-path", ".", "`directory` for snapshots")
	fs.StringVar(&a.S3Bucket, "aws-s3-bucket", "", "`name` of the S3 bucket for snapshots, instead of -local-path")
	fs.StringVar(&a.S3Region, "aws-s3-region", "", "`region` of the bucket (default: from the AWS configuration)")
	a.S3KeyPrefix = fs.String("aws-s3-key-prefix", defaultKeyPrefix, "`prefix` of the S3 object keys")
	fs.StringVar(&a.S3Endpoint, "aws-s3-endpoint", "", "`URL` of an S3-compatible endpoint (env: AWS_S3_ENDPOINT)")
	fs.BoolVar(&a.S3ForcePathStyle, "aws-s3-force-path-style", false, "use path-style S3 URLs instead of virtual-hosted-style ones")
	fs.BoolVar(&a.S3ServerSideEncryption, "aws-s3-server-side-encryption", false, "encrypt snapshots with S3-managed keys (SSE-S3)")
	fs.BoolVar(&a.S3EnableKMS, "aws-s3-enable-kms", false, "encrypt snapshots with a KMS key (SSE-KMS)")
	fs.StringVar(&a.S3KMSKey, "aws-s3-kms-key", "", "`ID` of the KMS key; implies -aws-s3-enable-kms (default: the account's default key)")
	fs.StringVar(&a.S3StaticSnapshotName, "aws-s3-static-snapshot-name", "",
		"`name` of a single object that each snapshot overwrites, for versioned buckets")
	fs.StringVar(&a.AccessKeyID, "aws-access-key-id", "", "AWS access key `ID` (default: the credentials of the environment or the task)")
	fs.StringVar(&a.SecretAccessKey, "aws-secret-access-key", "", "AWS secret access `key`")
	fs.StringVar(&a.SessionToken, "aws-session-token", "", "AWS session `token`, for temporary credentials")
	fs.StringVar(&a.RoleARN, "aws-role-arn", "", "`ARN` of a role to assume for S3")
	fs.StringVar(&a.RoleSessionName, "aws-role-session-name", "", "session `name` for -aws-role-arn")
	fs.StringVar(&a.WebIdentityTokenFile, "aws-web-identity-token-file", "",
		"`file` with a web identity token for assuming -aws-role-arn (default: use the AWS credentials)")
	fs.StringVar(&a.STSEndpoint, "aws-sts-endpoint", "", "`URL` of the STS endpoint for assuming roles (default: the regional endpoint)")
	fs.String("aws-iam-endpoint", "", "") // accepted without effect: nothing is asked of IAM
}

// connection returns the settings of files that are flags of every command, by flag.
func (c *agentConfig) connection() map[string]string {
	return map[string]string{
		"http-addr": c.HTTPAddr, "token": c.Token, "datacenter": c.Datacenter, "ca-file": c.CAFile, "ca-path": c.CAPath,
		"client-cert": c.CertFile, "client-key": c.KeyFile, "tls-server-name": c.TLSServerName,
	}
}

// load reads the configuration files. Flags of the command line take precedence.
func (c *agentConfig) load(flags *flag.FlagSet, files, directories []string) error {
	given := map[string]string{}
	flags.Visit(func(f *flag.Flag) { given[f.Name] = f.Value.String() })
	for _, dir := range directories {
		entries, err := os.ReadDir(dir)
		if err != nil {
			return command.Errorf("Error reading -config-dir: %w", err)
		}
		for _, e := range entries {
			if slices.Contains([]string{".json", ".hcl"}, strings.ToLower(filepath.Ext(e.Name()))) {
				files = append(files, filepath.Join(dir, e.Name()))
			}
		}
	}
	configured := false
	for _, name := range files {
		hasBlock, err := c.loadFile(name)
		if err != nil {
			return err
		}
		configured = configured || hasBlock
	}
	if len(files) > 0 && !configured { // the defaults would save to the working directory
		return command.Errorf("No snapshot_agent block in %s", strings.Join(files, ", "))
	}
	for name, value := range c.connection() {
		if _, set := given[name]; !set && value != "" {
			given[name] = value
		}
	}
	for _, repeated := range []string{"config-file", "config-dir", "login-meta"} {
		delete(given, repeated)
	}
	for name, value := range given {
		if err := flags.Set(name, value); err != nil {
			return command.Errorf("-%s: %w", name, err)
		}
		if name == "aws-s3-key-prefix" { // a file has replaced the flag's pointer
			c.AWSStorage.S3KeyPrefix = &value
		}
		if !c.BackupDestinations.empty() && (name == "local-path" || strings.HasPrefix(name, "aws-")) {
			return command.Errorf("-%s cannot be combined with backup_destinations; set it in that block of the configuration file", name)
		}
	}
	switch s := c.Snapshot; {
	case s.Interval < 0:
		return command.Errorf("The snapshot interval (-interval) cannot be negative: %v", s.Interval)
	case s.Retain < 0:
		return command.Errorf("The number of snapshots to retain (-retain) cannot be negative: %d", s.Retain)
	case s.MaxFailures < 1:
		return command.Errorf("The maximum number of failures (-max-failures) must be at least 1, not %d", s.MaxFailures)
	}
	return nil
}

// loadFile adds the snapshot_agent block of a file, and reports whether there is one. Other keys belong to `consul agent`.
func (c *agentConfig) loadFile(name string) (bool, error) {
	text, err := textfile.Read(name)
	if err != nil {
		return false, command.Errorf("Error reading configuration: %w", err)
	}
	tree, err := strict.File(text)
	if err != nil {
		return false, command.Errorf("Error in %s: %w", name, err)
	}
	block := strict.Plain(tree).(map[string]any)
	maps.DeleteFunc(block, func(key string, _ any) bool {
		return !strings.EqualFold(strings.ReplaceAll(key, "_", ""), "snapshotagent")
	})
	file := struct{ SnapshotAgent agentConfig }{*c}
	if problems, _ := fields.Fill(block, maxDestinations, &file); len(problems) > 0 {
		return false, command.Errorf("Error in %s: %s", name, strings.Join(problems, "; "))
	}
	*c = file.SnapshotAgent
	return len(block) > 0, nil
}

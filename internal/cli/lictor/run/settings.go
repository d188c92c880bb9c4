package run

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"reflect"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/cli/apiconn"
	"github.com/lictor/lictor/internal/cli/lictor"
	"github.com/lictor/lictor/internal/cli/logins"
	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/fields"
	"github.com/lictor/lictor/internal/lib/strict"
	"github.com/lictor/lictor/internal/lib/textfile"
	"github.com/lictor/lictor/internal/task/aclsetup"
	"github.com/lictor/lictor/internal/task/ecsconfig"
	"github.com/lictor/lictor/internal/task/serverlink"
)

const (
	defaultFile = "lictor.json"
	maxFile     = 64 << 10 // bytes
)

// settings describe the servers and the login. The keys are those of the file of lictor task-definition -config.
type settings struct {
	Addr      string `json:"server_addr"`
	ServerID  string `json:"server_id"`
	CASecret  string `json:"https_ca_secret"`
	Region    string `json:"region"`
	Partition string `json:"partition"`
	Namespace string `json:"namespace"`
	Method    string `json:"service_method"`

	caFile, serverName string
}

func (s *settings) register(flags *flag.FlagSet) {
	flags.StringVar(&s.Addr, "http-addr", "", "The `address` of the Lictor servers (env: CONSUL_HTTP_ADDR)")
	flags.StringVar(&s.caFile, "ca-file", "",
		"Verify the servers with the CA certificate in this `file`, in place of https_ca_secret (env: CONSUL_CACERT)")
	flags.StringVar(&s.serverName, "tls-server-name", "",
		"Expect this `name` in the servers' HTTPS certificate (env: CONSUL_TLS_SERVER_NAME)")
	flags.StringVar(&s.ServerID, "server-id", "", "The server `ID` that the servers expect in a login (env: LICTOR_SERVER_ID)")
	flags.StringVar(&s.Partition, "partition", "", "The `partition` of the service (env: CONSUL_PARTITION)")
	flags.StringVar(&s.Namespace, "namespace", "",
		"The `namespace` of the service (env: CONSUL_NAMESPACE; default: the one that the login assigns)")
}

var errNoServers = errors.New("the servers' address is unknown. On a laptop, put lictor connect before this command. On a machine in " +
	"the VPC, run terraform output -json pipeline_settings > " + defaultFile + ", or set -config, -http-addr or CONSUL_HTTP_ADDR")

// conn returns the connection of a person, to which the variables apply as in other commands.
func (s settings) conn() apiconn.Conn {
	conn := apiconn.Conn{Addr: s.Addr, CAFile: s.caFile, Partition: s.Partition, Namespace: s.Namespace}
	conn.SetServerName(s.serverName)
	return conn
}

// findServers merges the flags, the file and the variables.
func (o *options) findServers(env *command.Env) (settings, error) {
	s := o.settings
	hasAddress := s.Addr != "" || env.Getenv(api.HTTPAddrEnvName) != ""
	var file settings
	if o.file != "" || !hasAddress {
		name := cmp.Or(o.file, defaultFile)
		err := file.read(name)
		if o.file == "" && errors.Is(err, fs.ErrNotExist) {
			return s, errNoServers
		}
		if err != nil {
			return s, fmt.Errorf("%s: %w", name, err)
		}
	}

	s.Addr = cmp.Or(s.Addr, file.Addr, env.Getenv(api.HTTPAddrEnvName))
	if s.Addr == "" {
		return s, errNoServers
	}
	if s.caFile == "" {
		s.CASecret = file.CASecret
	}
	s.ServerID = cmp.Or(s.ServerID, file.ServerID, logins.NamedID(env.Getenv, &api.Config{Address: s.Addr}))
	s.Region = file.Region
	s.Partition = cmp.Or(s.Partition, file.Partition, env.Getenv(api.HTTPPartitionEnvName))
	s.Namespace = cmp.Or(s.Namespace, file.Namespace, env.Getenv(api.HTTPNamespaceEnvName))
	s.Method = cmp.Or(file.Method, aclsetup.DefaultServiceMethod)
	return s, nil
}

// read reads a file. Its other keys describe tasks, and are left to lictor task-definition.
func (s *settings) read(name string) error {
	text, err := lictor.ReadBounded(name, maxFile)
	if err == nil {
		text, err = textfile.Decode(text)
	}
	if err != nil {
		return err
	}
	tree, err := strict.File(text)
	if err != nil {
		return err
	}

	values := strict.Plain(tree).(map[string]any)
	known := strict.JSONFields(reflect.TypeFor[settings]())
	maps.DeleteFunc(values, func(key string, _ any) bool {
		_, found := known.Find(key)
		return !found
	})
	if wrong, _ := fields.Fill(values, maxFile, s); len(wrong) > 0 {
		return errors.New(strings.Join(wrong, "; "))
	}
	return nil
}

// linkConfig returns the link that a task with these settings would have. It reads the CA certificate from its secret.
func (s settings) linkConfig(ctx context.Context, credentials aws.Config) (serverlink.Config, error) {
	task := &ecsconfig.Config{ConsulHTTPAddr: s.Addr, ConsulCACertFile: s.caFile, ConsulServers: &ecsconfig.Servers{}}
	task.ConsulServers.HTTP.TLSServerName = s.serverName
	if s.CASecret == "" {
		return serverlink.ForAddress(task), nil
	}

	secrets := awsapi.SecretReader{Open: func(ctx context.Context, region, service string) (*awsapi.Service, error) {
		credentials.Region = region
		return awsapi.New(ctx, credentials, service, "")
	}}
	certificate, err := secrets.Read(ctx, s.CASecret)
	if err != nil {
		return serverlink.Config{}, fmt.Errorf("cannot read https_ca_secret: %w. Let the IAM role read it, or set -ca-file", err)
	}
	task.HTTPSCA = certificate.Reveal()
	return serverlink.ForAddress(task), nil
}

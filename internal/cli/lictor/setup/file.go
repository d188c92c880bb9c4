package setup

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"github.com/lictor/lictor/internal/lib/fields"
	"github.com/lictor/lictor/internal/lib/textfile"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/internal/task/aclsetup"
)

// Policies for a task's client token.
const (
	ownNode      = "own-node"  // write access only to the task's own node
	anyNode      = "any-node"  // write access to all nodes, as in Consul's guide for ECS
	anyNodeAlias = "documents" // the name of anyNode in earlier releases
)

// Stores for secrets.
const (
	secretsManager = "secretsmanager"
	parameterStore = "ssm"
)

const maxSetupFile = 1 << 20

// SetupFile is the configuration of lictor setup, in HCL or JSON.
type SetupFile struct {
	// The AWS accounts whose task roles are trusted by path, and with `cluster` by tags: 12 digits each, in quotes. Required, except with
	// only `roles`: if absent, all that the file omits then stays.
	// `[]` removes the trusted paths, the cluster's name and the trust by tags.
	Accounts *[]string `json:"accounts"`
	// The IAM path of the trusted roles, with a slash at both ends. Default: `/consul-ecs/`.
	RolePath string `json:"role_path"`
	// The name of this Lictor cluster. Roles of `accounts` with this value in the tag `lictor.cluster` are trusted at any path.
	// Default: tags admit no role.
	Cluster string `json:"cluster"`
	// The services that a role may log in as, by the role's ARN: `service` or `service.namespace`, with a prefix such as
	// `mesh-gateway:` for a gateway. These roles need no tag, path or permission. If absent, the list stays; `{}` empties it.
	Roles *map[string][]string `json:"roles"`
	// The ARNs of those of `roles` whose tasks run a client agent. Only these may log in for an agent's token, which can write a node.
	// If absent, the current ones stay while they are in `roles`; `[]` removes them.
	ClientAgentRoles *[]string `json:"client_agent_roles"`
	// The AWS region of the secrets. It also selects the AWS partition of the accounts, such as GovCloud or China. Default: that of your
	// AWS configuration.
	Region string `json:"region"`
	// The admin partition of the tasks. Default: `default`.
	Partition string `json:"partition"`
	// Take each task's namespace from its role's tag `consul.hashicorp.com.namespace`.
	Namespaces bool `json:"namespaces"`
	// What a client agent's token may write: `own-node` (default) only the task's node, `any-node` (or `documents`) every node.
	ClientPolicy string `json:"client_policy"`
	// Bind the logins of tasks to this cluster, accept each only once, and let their tokens expire. The plan first lists the running
	// tasks that might no longer log in. `false` undoes it. If absent, new auth methods are strict, and existing ones stay
	// as they are. Required with `-terraform`.
	// In a file without `accounts` and `roles` it changes only this, in the auth methods that exist.
	Strict *bool `json:"strict"`
	// The ARNs of the roles whose tasks run the published consul-ecs. Their logins are weaker: they need no server ID and can be
	// replayed, and their tokens never expire. If absent, the current ones stay; `[]` removes them.
	PublishedConsulECS *[]string `json:"published_consul_ecs"`
	// The lifetime of login tokens, from `1m` to `24h`. Tasks renew their tokens. Default: the stored one; else `4h`, or no
	// expiry with `strict = false`.
	TokenTTL string `json:"token_ttl"`
	// Accept each signed login request only once. `strict` includes this.
	SingleUse *bool `json:"single_use"`
	// The URLs of the trusted issuers of web identity tokens that AWS signs. If absent, the current issuers stay.
	Issuers *[]string `json:"issuers"`
	// What the logins of people, controllers and, with `strict`, tasks are bound to: a name that no other cluster has, such as the
	// servers' host name. For `lictor connect`, use `ECS-CLUSTER-ARN/NAME`. Default: the stored one, or for tasks the trust domain.
	// For people and tasks, that of the module `control-plane` has precedence.
	ServerID string `json:"server_id"`
	// The ARNs of the IAM roles and users that `lictor login` makes viewers. A file with any of the five settings for people replaces
	// all five, and needs no `accounts`. Without them, the mapping stays.
	Viewers *[]string `json:"viewers"`
	// The ARNs of the operators of all namespaces.
	Operators *[]string `json:"operators"`
	// The namespaces in which an ARN is an operator: `NAMESPACE` or `PARTITION/NAMESPACE`.
	NamespaceOperators *map[string][]string `json:"namespace_operators"`
	// The ARNs of the admins.
	Admins *[]string `json:"admins"`
	// The names under which an ARN calls services with `lictor run`: `NAME`, `NAMESPACE/NAME` or `PARTITION/NAMESPACE/NAME`. Intentions
	// decide what a name may call. An ARN needs no other role for this, and no role includes a name.
	CallAs *map[string][]string `json:"call_as"`
	// The controllers that may log in, each for one ECS cluster. Needs `server_id`. If absent, the current ones stay; `[]` removes them.
	Controllers *[]aclsetup.Controller `json:"controllers"`
	// The names of the ACL objects.
	Names aclsetup.Names `json:"names"`
	// The secrets that tasks need to connect to the servers. It must name at least one file. If absent, no secret is changed.
	Secrets *Secrets `json:"secrets"`

	loadAWS     func(ctx context.Context, region string) (aws.Config, error) // set by the command
	ttl         time.Duration
	regional    bool // Region is from the file or from -region
	noTasks     bool // the file has only settings for others, so the objects for tasks stay as they are
	onlyLogins  bool // see hasOnlyLogins
	keepClients bool // the binding rules of client agents stay, if there are any
	hasClients  bool // the file needs the auth method of client agents
}

// Secrets configures the secrets that tasks need to connect to the servers.
type Secrets struct {
	// `secretsmanager` (default), or `ssm` for Parameter Store.
	Store string `json:"store"`
	// The prefix of the secrets' names. Default: `consul`.
	Prefix string `json:"prefix"`
	// The file with the agents' CA certificate, stored as `PREFIX-ca-cert`.
	CAFile string `json:"ca_file"`
	// The file with the CA certificate of the HTTPS API, stored as `PREFIX-https-ca-cert`.
	HTTPSCAFile string `json:"https_ca_file"`
	// The file with the gossip key, stored as `PREFIX-gossip-key`.
	GossipKeyFile string `json:"gossip_key_file"`
}

// ReadSetupFile reads and validates a file and sets defaults. Errors contain the name of the setting.
func ReadSetupFile(name string) (*SetupFile, error) {
	info, err := os.Stat(name)
	if err != nil {
		return nil, err
	}
	if info.Size() > maxSetupFile {
		return nil, fmt.Errorf("%s: file is larger than %d bytes", name, maxSetupFile)
	}
	text, err := textfile.Read(name)
	if err != nil {
		return nil, err
	}
	f, err := parseSetup(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return f, nil
}

func parseSetup(text []byte) (*SetupFile, error) {
	f := &SetupFile{}
	err := fields.File(text, f)
	if err != nil && strings.Contains(err.Error(), "illegal octal number") { // HCL parses numbers with a leading 0 as octal
		return nil, fmt.Errorf("%w: quote account IDs that start with 0", err)
	}
	if err != nil {
		return nil, err
	}
	rest := *f
	rest.Viewers, rest.Operators, rest.NamespaceOperators, rest.Admins, rest.CallAs = nil, nil, nil, nil, nil
	rest.ServerID, rest.Region = "", ""
	f.noTasks = f.hasPeople() && reflect.ValueOf(rest).IsZero()
	f.onlyLogins = hasOnlyLogins(rest)
	f.fill()
	return f, f.check()
}

func (f *SetupFile) accounts() []string {
	if f.Accounts == nil {
		return nil
	}
	return *f.Accounts
}

func (f *SetupFile) fill() {
	set := func(to *string, value string) {
		if *to == "" {
			*to = value
		}
	}
	f.regional = f.Region != ""
	f.keepClients = f.Accounts == nil && f.ClientPolicy == ""
	f.hasClients = len(f.accounts()) > 0 || len(valueOf(f.ClientAgentRoles)) > 0
	set(&f.RolePath, aclsetup.DefaultRolePath)
	set(&f.ClientPolicy, ownNode)
	if f.ClientPolicy == anyNodeAlias {
		f.ClientPolicy = anyNode
	}
	f.Names = f.Names.OrDefault()
	if f.Secrets != nil {
		set(&f.Secrets.Store, secretsManager)
		set(&f.Secrets.Prefix, "consul")
	}
}

var (
	account  = regexp.MustCompile(`^[0-9]{12}$`)
	rolePath = regexp.MustCompile(`^/([!-~]+/)?$`)
	prefix   = regexp.MustCompile(`^[A-Za-z0-9/_+=.@-]+$`)

	// A parameter's name is one word or an absolute path. AWS reserves some words.
	parameterPrefix = regexp.MustCompile(`^(/[A-Za-z0-9/_.-]*|[A-Za-z0-9_.-]+)$`)
	parameterOfAWS  = regexp.MustCompile(`^(?i)/?(aws|ssm)`)
)

func (f *SetupFile) check() error {
	if err := f.checkPeople(); err != nil || f.noTasks {
		return err
	}
	if !f.onlyLogins && len(f.accounts()) == 0 && (f.Roles == nil || f.Cluster != "" || f.RolePath != aclsetup.DefaultRolePath) {
		return errors.New("accounts: at least one AWS account is required")
	}
	for _, id := range f.accounts() {
		if !account.MatchString(id) {
			return fmt.Errorf("accounts: %q is not an AWS account ID: use 12 digits, in quotes", id)
		}
	}
	if err := f.trust().Validate(); err != nil {
		return err
	}
	for _, arn := range valueOf(f.ClientAgentRoles) {
		if !f.trust().Lists(arn) {
			return fmt.Errorf("client_agent_roles: %q is not in roles: list it there, with its services", arn)
		}
	}
	if f.ClientAgentRoles != nil && f.Roles == nil {
		return errors.New("client_agent_roles: needs roles in the same file")
	}
	if !rolePath.MatchString(f.RolePath) {
		return fmt.Errorf("role_path: %q must start and end with a slash", f.RolePath)
	}
	if f.ClientPolicy != ownNode && f.ClientPolicy != anyNode {
		return fmt.Errorf("client_policy: %q must be %q or %q", f.ClientPolicy, ownNode, anyNode)
	}
	if f.Partition != "" {
		if err := tenancy.ValidatePartition(f.Partition); err != nil {
			return fmt.Errorf("partition: %w", err)
		}
	}
	if f.TokenTTL != "" {
		var err error
		if f.ttl, err = time.ParseDuration(f.TokenTTL); err != nil || f.ttl < time.Minute || f.ttl > 24*time.Hour {
			return fmt.Errorf("token_ttl: %q is not a duration from 1m to 24h", f.TokenTTL)
		}
	}
	if err := f.logins().Validate(); err != nil {
		return err
	}
	for _, issuer := range f.issuers() {
		if u, err := url.Parse(issuer); err != nil || u.Host == "" {
			return fmt.Errorf("issuers: %q is not a URL", issuer)
		}
	}
	if err := f.checkControllers(); err != nil {
		return err
	}
	if s := f.Secrets; s != nil {
		switch {
		case !slices.Contains([]string{secretsManager, parameterStore}, s.Store):
			return fmt.Errorf("secrets.store: %q must be %q or %q", s.Store, secretsManager, parameterStore)
		case !prefix.MatchString(s.Prefix):
			return fmt.Errorf("secrets.prefix: %q may contain only letters, digits and /_+=.@-", s.Prefix)
		case s.Store == parameterStore && (!parameterPrefix.MatchString(s.Prefix) || parameterOfAWS.MatchString(s.Prefix)):
			return fmt.Errorf("secrets.prefix: %q is not valid for Parameter Store: use a name or an absolute path of letters, digits and _.- "+
				"that does not start with aws or ssm", s.Prefix)
		case s.CAFile == "" && s.HTTPSCAFile == "" && s.GossipKeyFile == "":
			return errors.New("secrets: set at least one of ca_file, https_ca_file and gossip_key_file")
		}
	}
	return nil
}

package facts

import (
	"cmp"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws/arn"

	"github.com/lictor/lictor/internal/cli/lictor"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/taskmeta"
	"github.com/lictor/lictor/internal/model/taskrole"
	"github.com/lictor/lictor/internal/task/ecsconfig"
)

// Own is the task or the workstation on which the doctor runs.
type Own struct {
	Config *ecsconfig.Config // nil on a workstation
	Task   *taskmeta.Task    // nil on a workstation

	Variables Read[*ecsconfig.Config] // those of a sidecar
	JSON      Read[*ecsconfig.Config] // CONSUL_ECS_CONFIG_JSON

	NoMetadata  error // why the address of the task metadata is unknown
	MetadataErr error // of the request for it

	Partition string // CONSUL_PARTITION
	Tunneled  bool   // the doctor runs under lictor connect, which forwards only the servers' API
}

// Login returns the task's login settings, the zero value on a workstation.
func (o *Own) Login() ecsconfig.Login {
	if o.Config == nil {
		return ecsconfig.Login{}
	}
	return o.Config.ConsulLogin
}

// Service returns what the task registers; it has no name on a workstation.
func (o *Own) Service() taskrole.Service {
	if o.Config == nil {
		return taskrole.Service{}
	}
	name, kind := o.Config.Service.Name, ""
	if g := o.Config.Gateway; g != nil {
		name = g.Name
		if o.Config.Dataplane {
			kind = g.Kind
		}
	}
	if name == "" && o.Task != nil {
		name = lictor.ServiceName(o.Task.Family)
	}
	_, namespace := o.Config.Scope()
	return taskrole.NewService(name, namespace, kind)
}

// configuredPartition returns the partition in the task's configuration.
func (o *Own) configuredPartition() string {
	if o.Config == nil {
		return ""
	}
	flags := o.Config.ConsulLogin.ExtraLoginFlags
	if i := slices.Index(flags, "-partition"); i >= 0 && i+1 < len(flags) {
		return flags[i+1]
	}
	partition, _ := o.Config.Scope()
	return partition
}

// AWS has the credentials of this machine.
type AWS struct {
	Region Read[string] // its error is why there are no usable credentials
	Caller Read[string] // an ARN
	Clock  Read[time.Duration]
}

// Identified reports whether AWS has accepted the credentials.
func (a *AWS) Identified() bool { return a.Caller.Err() == nil }

// IsOf reports whether the credentials are known to be of an account.
func (a *AWS) IsOf(account string) bool { return strings.Contains(a.Caller.Value(), "::"+account+":") }

// CheckAccount returns why the credentials cannot read an account, nil if they are of it.
func (a *AWS) CheckAccount(account string) error {
	if a.IsOf(account) {
		return nil
	}
	return cmp.Or(a.Region.Err(), a.Caller.Err(), fmt.Errorf("the credentials are those of %s", a.Caller.Value()))
}

// RoleARN returns the ARN of a role. A name is in the account of the credentials, and gets no path.
func (a *AWS) RoleARN(nameOrARN string) string {
	if arn.IsARN(nameOrARN) {
		return nameOrARN
	}
	caller, _ := arn.Parse(a.Caller.Value()) // STS has returned a valid ARN
	return "arn:" + caller.Partition + ":iam::" + caller.AccountID + ":role/" + nameOrARN
}

// OwnRole returns the name of the role that the caller has assumed, "" for none. The role of a person is not that of a task.
func (f *Facts) OwnRole() string {
	parts := strings.Split(f.AWS.Caller.Value(), "/")
	isPerson := f.Servers.Token.Value().OfPerson && f.Own.Task == nil
	if len(parts) != 3 || !strings.Contains(parts[0], ":sts:") || isPerson {
		return ""
	}
	return parts[1]
}

// ChecksOwnRole reports whether the credentials are those of the checked role.
func (f *Facts) ChecksOwnRole() bool {
	own := f.OwnRole()
	return own != "" && cmp.Or(f.Options.Role, own) == own
}

// Certificates has the certificates and the gossip key that this machine has or is shown.
type Certificates struct {
	Files     []CertificateFile
	Address   string // of the servers; "" without TLS
	Presented Read[[]*x509.Certificate]
	GossipKey Read[logging.Secret]
}

// CertificateFile is a file that should have certificates.
type CertificateFile struct {
	Name      string
	Authority bool // they should be those of a CA
	Text      Read[[]byte]
}

// GossipKeyBits returns the length of a gossip key, 0 if it is invalid.
func GossipKeyBits(key logging.Secret) int {
	raw, err := base64.StdEncoding.DecodeString(key.Reveal())
	if err != nil || !slices.Contains([]int{16, 24, 32}, len(raw)) {
		return 0
	}
	return 8 * len(raw)
}

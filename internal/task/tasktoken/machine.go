package tasktoken

import (
	"context"
	"log/slog"

	"github.com/lictor/lictor/internal/auth/awsiam"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/taskrole"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/internal/task/serverlink"
)

// Machine describes the login of a caller that is no ECS task.
type Machine struct {
	Link   *serverlink.Link
	Method string
	// Scope has the partition of the auth method, and the namespace that a role requests if it is listed in several.
	Scope tenancy.Scope
	AWS   awsiam.BearerInput
	Log   *slog.Logger
}

// ForMachine returns the owner of a machine's token in memory. Unlike ForService, it never uses a token of the environment.
func ForMachine(m Machine) *IAM {
	t := &IAM{link: m.Link}
	t.Owner = New(machineIssuer{t}, m.Log)
	t.request = loginRequest{log: m.Log, method: m.Method, partition: m.Scope.Partition, namespace: tenancy.DefaultName, aws: m.AWS}
	if m.Scope.Namespace != tenancy.DefaultName {
		t.request.meta = map[string]string{taskrole.MetaNamespace: m.Scope.Namespace}
	}
	return t
}

// machineIssuer logs in without the metadata of a task, so that no controller takes the token for that of a stopped one.
type machineIssuer struct{ iam *IAM }

func (m machineIssuer) Login(ctx context.Context) (logging.Secret, error) {
	m.iam.state.Lock()
	r := m.iam.request
	m.iam.state.Unlock()
	servers, link, err := m.iam.client(acl.AnonymousSecret) // a client without a token would send that of the environment
	if err != nil {
		return "", err
	}
	return iamIssuer{m.iam}.logIn(ctx, r, servers, link)
}

func (m machineIssuer) Logout(ctx context.Context, secret logging.Secret) error {
	return iamIssuer{m.iam}.Logout(ctx, secret)
}

package acl

import (
	"time"

	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// IDs of the objects that exist from the first start.
const (
	AnonymousAccessor     = "00000000-0000-0000-0000-000000000002"
	AnonymousSecret       = "anonymous"
	GlobalManagementID    = "00000000-0000-0000-0000-000000000001"
	GlobalReadOnlyID      = "00000000-0000-0000-0000-000000000002"
	GlobalManagementName  = "global-management"
	GlobalReadOnlyName    = "builtin/global-read-only"
	ReservedUUIDPrefix    = "00000000-0000-0000-0000-0000000000"
	BootstrapDescription  = "Bootstrap Token (Global Management)"
	ManagementDescription = "Initial Management Token"
	AnonymousDescription  = "Anonymous Token"
)

// Token is a secret with its permissions. Its JSON is the API's, with the API's key order. Stored tokens have only the
// IDs of links; the names are looked up for each response, so that a rename has an immediate effect.
type Token struct {
	Name                string `json:",omitempty" codec:",omitempty"`
	AccessorID          string
	SecretID            logging.Secret
	Description         string
	Policies            []Link            `json:",omitempty"`
	Roles               []Link            `json:",omitempty"`
	ServiceIdentities   []ServiceIdentity `json:",omitempty"`
	NodeIdentities      []NodeIdentity    `json:",omitempty"`
	TemplatedPolicies   []TemplatedPolicy `json:",omitempty"`
	Local               bool
	AuthMethod          string     `json:",omitempty"` // set on tokens from a login
	AuthMethodNamespace string     `json:",omitempty"`
	ExpirationTime      *time.Time `json:",omitempty"`
	ExpirationOffset    int        `json:"-" codec:",omitempty"` // time zone of the client's ExpirationTime, in seconds east of UTC
	CreateTime          time.Time
	Hash                []byte // of the content, see hash.go
	tenancy.Scope
	CreateIndex uint64
	ModifyIndex uint64
}

// Expired reports whether the token has expired at now. An expired token counts as nonexistent, whether or not it was
// already removed.
func (t *Token) Expired(now time.Time) bool {
	return t.ExpirationTime != nil && !now.Before(*t.ExpirationTime)
}

// Link points at a policy or a role of the same scope.
type Link struct {
	ID   string
	Name string
}

// ServiceIdentity grants the permissions for a service and its sidecar proxy. An empty list of Datacenters means all.
type ServiceIdentity struct {
	ServiceName string
	Datacenters []string `json:",omitempty"`
}

// NodeIdentity grants the permissions for an agent's own node in a single datacenter.
type NodeIdentity struct {
	NodeName   string
	Datacenter string
}

// TemplatedPolicy is a link to a built-in policy template, with variables.
type TemplatedPolicy struct {
	TemplateID        string
	TemplateName      string
	TemplateVariables *TemplateVariables `json:",omitempty"`
	Datacenters       []string           `json:",omitempty"`
}

// TemplateVariables fill a policy template. The key is "name" in answers and matches in any case in requests.
type TemplateVariables struct {
	Name string `json:"name"`
}

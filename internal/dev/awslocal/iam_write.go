package awslocal

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"encoding/json"
	"encoding/xml"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/lib/taskdef"
)

type createRoleResult struct {
	XMLName xml.Name `xml:"CreateRoleResult"`
	Role    roleDetail
}

func (s *Server) createRole(who caller, params url.Values) (any, *apiError) {
	name, path := params.Get("RoleName"), cmp.Or(params.Get("Path"), "/")
	if !namePattern.MatchString(name) || !pathPattern.MatchString(path) {
		return nil, validationError("Role name %q or path %q is invalid", name, path)
	}
	role := newIdentity("role", who.account, name, path, "AROA"+rand.Text()[:17])
	if err := who.mayWrite("iam:CreateRole", role.arn); err != nil {
		return nil, err
	}
	tags, err := requestTags(params)
	if err != nil {
		return nil, err
	}
	if len(tags) > 0 {
		if err := who.mayWrite("iam:TagRole", role.arn); err != nil {
			return nil, err
		}
	}
	trust, malformed := parseTrust(params.Get("AssumeRolePolicyDocument"))
	if malformed != nil {
		return nil, malformedPolicy(malformed)
	}
	role.tags, role.trust, role.created = tags, trust, s.now().UTC().Truncate(time.Second)
	if !s.directory.add(role) {
		return nil, newError(http.StatusConflict, "EntityAlreadyExists", "Role with name %s already exists.", name)
	}
	return createRoleResult{Role: role.detail()}, nil
}

var policyNamePattern = newPattern(`^[A-Za-z0-9_+=,.@-]{1,128}$`)

func (s *Server) putRolePolicy(who caller, params url.Values) (any, *apiError) {
	name := params.Get("PolicyName")
	if !policyNamePattern.MatchString(name) {
		return nil, validationError("Policy name %q is invalid", name)
	}
	role, err := s.readable(who.principal, "role", "iam:PutRolePolicy", "roleName", params.Get("RoleName"))
	if err != nil {
		return nil, err
	}
	permissions, malformed := parsePermissions(params.Get("PolicyDocument"))
	if malformed != nil {
		return nil, malformedPolicy(malformed)
	}
	role.permit(name, permissions)
	return nil, nil
}

// managedPolicies has the supported AWS managed policies.
var managedPolicies = map[string][]Permission{
	"arn:aws:iam::aws:policy/service-role/AmazonECSTaskExecutionRolePolicy": {{
		Action: []string{
			"ecr:GetAuthorizationToken", "ecr:BatchCheckLayerAvailability", "ecr:GetDownloadUrlForLayer", "ecr:BatchGetImage",
			"logs:CreateLogStream", "logs:PutLogEvents",
		},
		Resource: []string{"*"},
	}},
}

type createPolicyResult struct {
	XMLName xml.Name `xml:"CreatePolicyResult"`
	Policy  policyDetail
}

type policyDetail struct {
	PolicyName, Path, Arn string
	PolicyID              string `xml:"PolicyId"`
	DefaultVersionID      string `xml:"DefaultVersionId"`
	IsAttachable          bool
	CreateDate            time.Time
}

// createPolicy creates a managed policy of the caller's account. It keeps its first version.
func (s *Server) createPolicy(who caller, params url.Values) (any, *apiError) {
	name, path := params.Get("PolicyName"), cmp.Or(params.Get("Path"), "/")
	if !policyNamePattern.MatchString(name) || !pathPattern.MatchString(path) {
		return nil, validationError("Policy name %q or path %q is invalid", name, path)
	}
	arn := "arn:aws:iam::" + who.account + ":policy" + path + name
	if err := who.mayWrite("iam:CreatePolicy", arn); err != nil {
		return nil, err
	}
	permissions, malformed := parsePermissions(params.Get("PolicyDocument"))
	if malformed != nil {
		return nil, malformedPolicy(malformed)
	}
	if !s.directory.addPolicy(arn, permissions) {
		return nil, newError(http.StatusConflict, "EntityAlreadyExists", "A policy called %s already exists.", name)
	}
	return createPolicyResult{Policy: policyDetail{
		PolicyName: name, Path: path, Arn: arn, PolicyID: "ANPA" + rand.Text()[:17], DefaultVersionID: "v1", IsAttachable: true,
		CreateDate: s.now().UTC().Truncate(time.Second),
	}}, nil
}

func (s *Server) attachRolePolicy(who caller, params url.Values) (any, *apiError) {
	role, err := s.readable(who.principal, "role", "iam:AttachRolePolicy", "roleName", params.Get("RoleName"))
	if err != nil {
		return nil, err
	}
	arn := params.Get("PolicyArn")
	permissions := managedPolicies[arn]
	if strings.HasPrefix(arn, "arn:aws:iam::"+who.account+":") {
		permissions = s.directory.policy(arn)
	}
	if permissions == nil {
		return nil, newError(http.StatusNotFound, "NoSuchEntity", "Policy %s does not exist or is not attachable.", arn)
	}
	role.permit(arn, permissions)
	return nil, nil
}

func (c caller) mayWrite(action, arn string) *apiError {
	if c.allows(action, arn) {
		return nil
	}
	return accessDenied(c.principal, action, arn+" because no identity-based policy allows the "+action+" action")
}

func malformedPolicy(err error) *apiError {
	return newError(http.StatusBadRequest, "MalformedPolicyDocument", "%s", err)
}

// oneOrMany decodes a value or a list of values, as in IAM policies.
type oneOrMany[T any] []T

func (m *oneOrMany[T]) UnmarshalJSON(text []byte) error {
	d := json.NewDecoder(bytes.NewReader(text))
	d.DisallowUnknownFields() // the option of the outer decoder does not apply here
	if text[0] == '[' {
		return d.Decode((*[]T)(m))
	}
	*m = make([]T, 1)
	return d.Decode(&(*m)[0])
}

type statement struct {
	Sid       string
	Effect    string
	Principal policyPrincipal
	Action    oneOrMany[string]
	Resource  oneOrMany[string]
	Condition Condition
}

type policyPrincipal struct{ Service, AWS oneOrMany[string] }

func (p *policyPrincipal) UnmarshalJSON(text []byte) error {
	if string(text) == `"*"` {
		p.AWS = []string{"*"}
		return nil
	}
	d := json.NewDecoder(bytes.NewReader(text))
	d.DisallowUnknownFields()
	return d.Decode((*struct{ Service, AWS oneOrMany[string] })(p))
}

// parsePolicy parses a policy whose statements have one of the effects. Unsupported parts, such as NotAction, are errors.
func parsePolicy(document string, effects ...string) ([]statement, error) {
	if err := taskdef.CheckKeys([]byte(document)); err != nil {
		return nil, err
	}
	var p struct {
		Version, ID string
		Statement   oneOrMany[statement]
	}
	d := json.NewDecoder(strings.NewReader(document))
	d.DisallowUnknownFields()
	if err := d.Decode(&p); err != nil {
		return nil, err
	}
	if p.Version != "2012-10-17" || len(p.Statement) == 0 {
		return nil, errors.New("a policy needs the Version 2012-10-17 and a Statement")
	}
	for i, s := range p.Statement {
		if !slices.Contains(effects, s.Effect) || len(s.Action) == 0 {
			return nil, fmt.Errorf("Statement[%d]: the local AWS supports only Effect %s with an Action", i, strings.Join(effects, " or "))
		}
		if err := s.Condition.validate(); err != nil {
			return nil, fmt.Errorf("Statement[%d]: %w", i, err)
		}
	}
	return p.Statement, nil
}

func parseTrust(document string) (Trust, error) {
	statements, err := parsePolicy(document, "Allow")
	var t Trust
	for i, s := range statements {
		if s.Condition != nil {
			return t, fmt.Errorf("Statement[%d]: the local AWS does not support a Condition in a trust policy", i)
		}
		if !slices.Equal(s.Action, []string{"sts:AssumeRole"}) || len(s.Resource) > 0 || len(s.Principal.Service)+len(s.Principal.AWS) == 0 {
			return t, fmt.Errorf("Statement[%d]: a trust policy must have a Principal, the Action sts:AssumeRole and no Resource", i)
		}
		t.Service, t.AWS = append(t.Service, s.Principal.Service...), append(t.AWS, s.Principal.AWS...)
	}
	return t, errors.Join(err, checkTrust("Statement", t))
}

func parsePermissions(document string) ([]Permission, error) {
	statements, err := parsePolicy(document, "Allow")
	if err != nil {
		return nil, err
	}
	permissions := make([]Permission, len(statements))
	for i, s := range statements {
		if len(s.Resource) == 0 || len(s.Principal.Service)+len(s.Principal.AWS) > 0 {
			return nil, fmt.Errorf("Statement[%d]: a role policy must have a Resource and no Principal", i)
		}
		permissions[i] = Permission{s.Action, s.Resource, s.Condition}
	}
	return permissions, checkPermissions("Statement", permissions)
}

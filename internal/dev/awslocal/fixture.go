package awslocal

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/lib/taskdef"
)

const (
	maxFixture = 1 << 20
	maxTags    = 50
)

// Fixture has the accounts of the local AWS with their roles and users. testdata/demo.json is an example of its JSON
// format.
type Fixture struct {
	Accounts []Account `json:"accounts"`
}

// Account is an AWS account of the partition "aws".
type Account struct {
	ID    string `json:"id"` // 12 digits
	Roles []Role `json:"roles,omitempty"`
	Users []User `json:"users,omitempty"`

	// Regions are those that the organization's service control policy allows by aws:RequestedRegion, for IAM too. Default is all.
	Regions []string `json:"regions,omitempty"`
}

// Role is an IAM role.
type Role struct {
	Name        string            `json:"name"`
	Path        string            `json:"path,omitempty"` // default is "/"; begins and ends with "/"
	ID          string            `json:"id"`             // AROA…
	Tags        map[string]string `json:"tags,omitempty"`
	Permissions []Permission      `json:"permissions,omitempty"`
	Trust       Trust             `json:"trust"`
	RequireMFA  bool              `json:"requireMFA,omitempty"` // as the condition aws:MultiFactorAuthPresent in the trust policy
}

// User is an IAM user.
type User struct {
	Name        string            `json:"name"`
	Path        string            `json:"path,omitempty"` // default is "/"; begins and ends with "/"
	ID          string            `json:"id"`             // AIDA…
	Tags        map[string]string `json:"tags,omitempty"`
	Permissions []Permission      `json:"permissions,omitempty"`
	AccessKeys  []AccessKey       `json:"accessKeys,omitempty"`
}

// AccessKey is a long-term access key of a user.
type AccessKey struct {
	ID     string `json:"id"` // AKIA…
	Secret string `json:"secret"`
}

// Permission allows actions on resources, like an IAM policy statement with Effect Allow. "*" matches any text and "?"
// any character. Action names are case-insensitive.
type Permission struct {
	Action    []string  `json:"Action"`
	Resource  []string  `json:"Resource"`
	Condition Condition `json:"Condition,omitempty"`
}

// Trust has the principals that may assume a role, like the Principal of a trust policy.
type Trust struct {
	// Service has AWS services. ecs-tasks.amazonaws.com allows ECS tasks to use the role.
	Service []string `json:"Service,omitempty"`
	// AWS has ARNs of users and roles that may assume the role. arn:aws:iam::<account>:root allows all principals of an
	// account with a corresponding policy.
	AWS []string `json:"AWS,omitempty"`
}

// Load parses a fixture of at most 1 MiB. Unknown and repeated keys, duplicate names and IDs, and invalid values are
// errors with the path of the field.
func Load(r io.Reader) (Fixture, error) {
	data, err := io.ReadAll(io.LimitReader(r, maxFixture+1))
	if err != nil {
		return Fixture{}, fmt.Errorf("read fixture: %w", err)
	}
	if len(data) > maxFixture {
		return Fixture{}, fmt.Errorf("fixture is larger than %d bytes", maxFixture)
	}
	if err := taskdef.CheckKeys(data); err != nil {
		return Fixture{}, fmt.Errorf("fixture: %w", err)
	}
	var f Fixture
	d := json.NewDecoder(bytes.NewReader(data))
	d.DisallowUnknownFields()
	if err := d.Decode(&f); err != nil {
		return Fixture{}, fmt.Errorf("fixture: %w", err)
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return Fixture{}, errors.New("fixture: unexpected data after the JSON object")
	}
	return f, f.validate()
}

var (
	accountPattern = newPattern(`^[0-9]{12}$`)
	namePattern    = newPattern(`^[A-Za-z0-9_+=,.@-]{1,64}$`)
	pathPattern    = newPattern(`^/([A-Za-z0-9_+=,.@-]+/)*$`)
	roleIDPattern  = newPattern(`^AROA[A-Z0-9]{12,124}$`)
	userIDPattern  = newPattern(`^AIDA[A-Z0-9]{12,124}$`)
	keyIDPattern   = newPattern(`^AKIA[A-Z0-9]{12,124}$`)
	secretPattern  = newPattern(`^[A-Za-z0-9/+=]{16,128}$`)
	tagPattern     = newPattern(`^[\p{L}\p{Z}\p{N}_.:/=+@-]*$`)
	actionPattern  = newPattern(`^(\*|[a-z0-9-]+:[A-Za-z0-9*?]+)$`)
	arnPattern     = newPattern(`^(\*|arn:[^:]*:[^:]*:[^:]*:[^:]*:.+)$`)
	servicePattern = newPattern(`^[a-z0-9-]+(\.[a-z0-9-]+)*\.amazonaws\.com$`)
	trustedPattern = newPattern(`^arn:aws:iam::[0-9]{12}:(root|(user|role)/([A-Za-z0-9_+=,.@-]+/)*[A-Za-z0-9_+=,.@-]{1,64})$`)
)

func (f Fixture) validate() error {
	if len(f.Accounts) == 0 {
		return errors.New("accounts: at least one account is needed")
	}
	c := checker{}
	for i, a := range f.Accounts {
		at := fmt.Sprintf("accounts[%d]", i)
		err := cmp.Or(
			check(at+".id", a.ID, accountPattern, "is not 12 digits"),
			c.once(at+".id", "account "+a.ID),
			c.roles(at, a),
			c.users(at, a),
		)
		for j, region := range a.Regions {
			err = cmp.Or(err, check(fmt.Sprintf("%s.regions[%d]", at, j), region, regionPattern, "is not a region"))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// checker has the path of each value that must be unique.
type checker map[string]string

func (c checker) once(at, thing string) error {
	if first, ok := c[thing]; ok {
		return fmt.Errorf("%s: %s is already defined at %s", at, thing, first)
	}
	c[thing] = at
	return nil
}

func check(at, value string, pattern pattern, problem string) error {
	if !pattern.MatchString(value) {
		return fmt.Errorf("%s: %q %s", at, value, problem)
	}
	return nil
}

func checkAll(at string, values []string, pattern pattern, problem string) error {
	for i, v := range values {
		if err := check(fmt.Sprintf("%s[%d]", at, i), v, pattern, problem); err != nil {
			return err
		}
	}
	return nil
}

func (c checker) roles(in string, a Account) error {
	for i, r := range a.Roles {
		at := fmt.Sprintf("%s.roles[%d]", in, i)
		err := cmp.Or(
			c.entity(at, a.ID+" role", r.Name, r.Path),
			check(at+".id", r.ID, roleIDPattern, "is not a role id (AROA…)"),
			c.once(at+".id", r.ID),
			checkTags(at+".tags", r.Tags),
			checkPermissions(at+".permissions", r.Permissions),
			checkTrust(at+".trust", r.Trust),
		)
		if err != nil {
			return err
		}
	}
	return nil
}

func (c checker) users(in string, a Account) error {
	for i, u := range a.Users {
		at := fmt.Sprintf("%s.users[%d]", in, i)
		err := cmp.Or(
			c.entity(at, a.ID+" user", u.Name, u.Path),
			check(at+".id", u.ID, userIDPattern, "is not a user id (AIDA…)"),
			c.once(at+".id", u.ID),
			checkTags(at+".tags", u.Tags),
			checkPermissions(at+".permissions", u.Permissions),
		)
		if err != nil {
			return err
		}
		for j, k := range u.AccessKeys {
			at := fmt.Sprintf("%s.accessKeys[%d]", at, j)
			if err := cmp.Or(
				check(at+".id", k.ID, keyIDPattern, "is not an access key id (AKIA…)"),
				c.once(at+".id", k.ID),
			); err != nil {
				return err
			}
			if !secretPattern.MatchString(k.Secret) {
				return fmt.Errorf("%s.secret: is not 16 to 128 letters, digits, '/', '+' or '='", at)
			}
		}
	}
	return nil
}

// entity validates the common fields of roles and users. As in AWS, names are unique across paths and case-insensitive.
func (c checker) entity(at, kind, name, path string) error {
	err := cmp.Or(
		check(at+".name", name, namePattern, "is not 1 to 64 letters, digits or _+=,.@-"),
		c.once(at+".name", kind+" "+strings.ToLower(name)),
	)
	if err != nil || path == "" {
		return err
	}
	if len(path) > 512 {
		return fmt.Errorf("%s.path: longer than 512 characters", at)
	}
	return check(at+".path", path, pathPattern, `does not begin and end with "/"`)
}

func checkTags(at string, tags map[string]string) error {
	if len(tags) > maxTags {
		return fmt.Errorf("%s: more than %d tags", at, maxTags)
	}
	for _, key := range sortedKeys(tags) {
		value := tags[key]
		if n := len([]rune(key)); n == 0 || n > 128 || !tagPattern.MatchString(key) || strings.HasPrefix(strings.ToLower(key), "aws:") {
			return fmt.Errorf("%s: %q is not a tag key", at, key)
		}
		if len([]rune(value)) > 256 || !tagPattern.MatchString(value) {
			return fmt.Errorf("%s.%s: %q is not a tag value", at, key, value)
		}
	}
	return nil
}

func checkTrust(at string, t Trust) error {
	return cmp.Or(
		checkAll(at+".Service", t.Service, servicePattern, "is not an AWS service"),
		checkAll(at+".AWS", t.AWS, trustedPattern, "is not the ARN of a user, a role or an account's root"),
	)
}

func checkPermissions(at string, permissions []Permission) error {
	for i, p := range permissions {
		at := fmt.Sprintf("%s[%d]", at, i)
		if len(p.Action) == 0 || len(p.Resource) == 0 {
			return fmt.Errorf("%s: needs an Action and a Resource", at)
		}
		if err := p.Condition.validate(); err != nil {
			return fmt.Errorf("%s: %w", at, err)
		}
		if err := cmp.Or(
			checkAll(at+".Action", p.Action, actionPattern, `is not like "iam:GetRole"`),
			checkAll(at+".Resource", p.Resource, arnPattern, "is not an ARN"),
		); err != nil {
			return err
		}
	}
	return nil
}

func sortedKeys[V any](m map[string]V) []string {
	keys := make([]string, 0, len(m))
	for k := range m {
		keys = append(keys, k)
	}
	slices.Sort(keys)
	return keys
}

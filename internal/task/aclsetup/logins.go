package aclsetup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/model/people"
	"github.com/lictor/lictor/internal/model/setuprecord"
	"github.com/lictor/lictor/internal/model/taskrole"
)

// strictTTL gives a token four days with renewals. An outage of the servers below two hours causes no logins.
const strictTTL = 4 * time.Hour

const (
	serverIDKey  = "ServerIDHeaderValue"
	singleUseKey = "SingleUseTokens"
)

// Logins is one owner's choice of how strict the logins of tasks are. A strict auth method has a server ID, accepts each request
// once, and issues tokens that expire.
type Logins struct {
	Owner              string
	Strict             *bool    // nil keeps an existing auth method as it is
	StrictIfNew        bool     // without Strict
	ServerID           string   // of the control plane, also for an auth method that is not strict
	PublishedConsulECS []string // the owner's taskrole.WeakerRoles

	// Record has the grants that are not added again. It may be nil.
	Record setuprecord.Record `json:"-"`

	// The settings of lictor setup. Without Strict, TTL and SingleUse change an auth method only if they are set.
	StrictID      string // the server ID of strict auth methods; "" is the stored one, or else the trust domain
	TTL           time.Duration
	SingleUse     *bool
	KeepPublished bool // instead of applying PublishedConsulECS

	defaultID, trustDomain string
	ofControlPlane         bool // another owner, the control plane, decides the server IDs
}

// Validate returns an error with the name of an invalid setting.
func (l Logins) Validate() error {
	if err := (taskrole.WeakerRoles{l.Owner: l.PublishedConsulECS}).Validate(); err != nil {
		return fmt.Errorf("published_consul_ecs: %w", err)
	}
	if equals(l.Strict, true) && equals(l.SingleUse, false) {
		return errors.New("single_use: cannot be false with strict = true: list the roles that need that in published_consul_ecs")
	}
	return nil
}

func equals(setting *bool, value bool) bool { return setting != nil && *setting == value }

// NewMethod returns the auth method to create for m.
func (l Logins) NewMethod(m api.ACLAuthMethod) api.ACLAuthMethod {
	if l.Strict == nil && l.StrictIfNew {
		l.Strict = new(true)
	}
	if l.ServerID != "" {
		m = withSetting(m, serverIDKey, l.ServerID)
	}
	return l.edit(strictness{}, m)
}

// edit applies l to m, which replaces an auth method with the settings have.
func (l Logins) edit(have strictness, m api.ACLAuthMethod) api.ACLAuthMethod {
	switch {
	case equals(l.Strict, true):
		m = withSetting(l.withServerID(have, m), singleUseKey, true)
		m.MaxTokenTTL = cmp.Or(l.TTL, have.ttl, strictTTL)
	case l.Strict == nil:
		if have.isStrict() && l.StrictID != "" {
			m = l.withServerID(have, m)
		}
		m = withSetting(m, singleUseKey, *cmp.Or(l.SingleUse, &have.SingleUseTokens))
		m.MaxTokenTTL = cmp.Or(l.TTL, have.ttl)
	case have.isStrict():
		m = withSetting(m, singleUseKey, equals(l.SingleUse, true))
		if m.MaxTokenTTL = l.TTL; l.TTL == 0 {
			m = withoutSetting(m, "MaxTokenLifetime")
		}
		if l.ServerID == "" {
			m = withSetting(withoutSetting(m, taskrole.OtherServerIDsKey), serverIDKey, "")
		}
	}
	return l.withWeakerRoles(have.WeakerRoles, m)
}

// withWeakerRoles replaces the owner's list. Without any role the key is left out.
func (l Logins) withWeakerRoles(have taskrole.WeakerRoles, m api.ACLAuthMethod) api.ACLAuthMethod {
	if l.KeepPublished {
		return m
	}
	owners := map[string]any{}
	for owner, roles := range have {
		owners[owner] = roles
	}
	if owners[l.Owner] = slices.Sorted(slices.Values(people.SplitARNs(l.PublishedConsulECS...))); len(l.PublishedConsulECS) == 0 {
		delete(owners, l.Owner)
	}
	if len(owners) == 0 {
		return withoutSetting(m, taskrole.WeakerRolesKey)
	}
	return withSetting(m, taskrole.WeakerRolesKey, owners)
}

// prepare applies the part of l that running tasks need first: the weaker roles, and ServerID beside the present one.
func (l Logins) prepare(m api.ACLAuthMethod) api.ACLAuthMethod {
	have := strictnessOf(m)
	if l.ServerID != "" && !slices.Contains(have.serverIDs(), l.ServerID) && (have.ServerIDHeaderValue != "" || equals(l.Strict, true)) {
		m = withSetting(m, taskrole.OtherServerIDsKey, append(have.OtherServerIDs, l.ServerID))
	}
	return l.withWeakerRoles(have.WeakerRoles, m)
}

// Plan returns the changes that apply l to an existing auth method without a confirmation. While tasks run that could no longer
// log in, it leaves out the step to a strict method, and returns these tasks.
func (l Logins) Plan(ctx context.Context, client *api.Client, want api.ACLAuthMethod) (plan []Change, blocking []string, err error) {
	p := &planner{client: client, want: Resources{Methods: []api.ACLAuthMethod{want}, Logins: &l}}
	have, err := p.readMethod(ctx, want)
	if err != nil || have == nil {
		return nil, nil, err
	}
	if equals(l.Strict, true) {
		if err := p.resolveLogins(ctx); err != nil {
			return nil, nil, err
		}
	}
	prepare := func(m api.ACLAuthMethod) api.ACLAuthMethod { return l.remaining(m).prepare(m) }
	edit := func(m api.ACLAuthMethod) api.ACLAuthMethod {
		return p.want.Logins.remaining(m).edit(strictnessOf(m), prepare(m))
	}
	if blocking, err = p.deniedTasks(ctx, prepare(*have), edit(*have)); err != nil {
		return nil, nil, err
	}
	if len(blocking) > 0 {
		edit = prepare
	}
	p.updateMethod(want, have, edit)
	return p.list, blocking, nil
}

// resolveLogins sets the default server ID.
func (p *planner) resolveLogins(ctx context.Context) error {
	if p.want.Logins == nil || len(p.want.Methods) == 0 {
		return nil
	}
	l, missing := *p.want.Logins, []string{}
	p.want.Logins = &l
	var ids []string
	hasOtherIDs, hasStrict := false, false
	for _, want := range p.want.Methods {
		have, err := p.readMethod(ctx, want)
		if err != nil {
			return err
		}
		if have == nil {
			if want.Name != p.want.OptionalMethod {
				missing = append(missing, want.Name)
			}
			continue
		}
		s := strictnessOf(*have)
		ids = append(ids, s.ServerIDHeaderValue)
		hasOtherIDs = hasOtherIDs || len(s.OtherServerIDs) > 0
		hasStrict = hasStrict || s.isStrict()
		l.defaultID = cmp.Or(l.defaultID, s.ServerIDHeaderValue)
		if owners, _ := ownersOf(have.Config); s.ServerIDHeaderValue != "" && !owners[moduleOwner].IsEmpty() {
			l.StrictID = "" // the control plane's has precedence
			l.ofControlPlane = l.Owner != moduleOwner
		}
	}
	if p.want.OnlyLogins && len(missing) == len(p.want.Methods) {
		return fmt.Errorf("no auth method %s exists: set names or partition, or accounts to create them", strings.Join(missing, " or "))
	}
	createsStrict := l.Strict == nil && l.StrictIfNew && len(missing) > 0 && !p.want.OnlyLogins
	if createsStrict && equals(l.SingleUse, false) {
		return fmt.Errorf("single_use: cannot be false, since the new auth method %s is strict: remove it, or set strict = false", missing[0])
	}
	changes := len(missing) > 0 || slices.ContainsFunc(ids, func(id string) bool { return id == "" || l.StrictID != "" && id != l.StrictID })
	mayBind := equals(l.Strict, true) || createsStrict || l.Strict == nil && hasStrict && l.StrictID != ""
	if !mayBind || !changes && !hasOtherIDs || l.ServerID != "" {
		return nil
	}
	return p.resolveServerID(ctx, &l)
}

// ReadMethod returns the stored auth method, nil if there is none.
func ReadMethod(ctx context.Context, client *api.Client, want api.ACLAuthMethod) (*api.ACLAuthMethod, error) {
	have, err := (&planner{client: client}).readMethod(ctx, want)
	if isMissingScope(err) {
		return nil, nil
	}
	return have, err
}

// readMethod returns the stored auth method, nil if there is none.
func (p *planner) readMethod(ctx context.Context, want api.ACLAuthMethod) (*api.ACLAuthMethod, error) {
	have, _, err := p.client.ACL().AuthMethodRead(want.Name, queryOptions(ctx, want.Partition, want.Namespace))
	if err != nil && !IsMissing(err) && !p.partitionIsNew(want.Partition) {
		return nil, fmt.Errorf("failed to read auth method %q: %w", want.Name, err)
	}
	return have, nil
}

// withoutSetting returns a copy of m without a key of its configuration, in any case.
func withoutSetting(m api.ACLAuthMethod, name string) api.ACLAuthMethod {
	m.Config = maps.Clone(m.Config)
	maps.DeleteFunc(m.Config, func(key string, _ any) bool { return strings.EqualFold(key, name) })
	return m
}

func withSetting(m api.ACLAuthMethod, name string, value any) api.ACLAuthMethod {
	m = withoutSetting(m, name)
	m.Config[name] = value
	return m
}

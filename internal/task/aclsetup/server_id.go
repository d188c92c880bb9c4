package aclsetup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/auth/awsiam"
	"github.com/lictor/lictor/internal/model/people"
	"github.com/lictor/lictor/internal/model/taskrole"
)

var trustDomainPattern = regexp.MustCompile(`^[0-9a-f-]{36}\.consul$`)

// StoredID is the server ID that a controller or people must sign.
type StoredID struct{ Method, Who, ID string }

// StoredIDs returns the IDs of a partition's controllers, and then that of people, except those that the control plane decides.
func StoredIDs(ctx context.Context, client *api.Client, partition string) (ids []StoredID, err error) {
	p := &planner{client: client}
	if partition != "" {
		p.want.Partition = &api.Partition{Name: partition}
	}
	if err := p.partition(ctx); err != nil {
		return nil, err
	}
	list, _, err := client.ACL().AuthMethodList(queryOptions(ctx, partition, ""))
	if err != nil && !p.partitionIsNew(partition) {
		return nil, fmt.Errorf("failed to list auth methods: %w", err)
	}
	for _, entry := range list {
		cluster, owner, _ := strings.Cut(strings.TrimPrefix(entry.Description, controllerOf), controllerOwner)
		if entry.Name != ControllerMethod(cluster) || owner == moduleOwner {
			continue
		}
		m, err := p.readMethod(ctx, api.ACLAuthMethod{Name: entry.Name, Partition: partition})
		if err != nil {
			return nil, err
		}
		if m != nil {
			ids = append(ids, storedID(m, "the controller of "+cluster, ControllerServerID("")))
		}
	}
	m, err := p.readMethod(ctx, api.ACLAuthMethod{Name: PeopleMethod})
	if m == nil {
		return ids, err
	}
	mapping, err := people.MappingOf(m.Config)
	if mapping[moduleOwner] == nil {
		ids = append(ids, storedID(m, "people and pipelines", people.HeaderSuffix))
	}
	return ids, err
}

func storedID(m *api.ACLAuthMethod, who, suffix string) StoredID {
	return StoredID{m.Name, who, strings.TrimSuffix(strictnessOf(*m).ServerIDHeaderValue, suffix)}
}

// resolveServerID completes the IDs of l for an auth method that gets a new one.
func (p *planner) resolveServerID(ctx context.Context, l *Logins) error {
	if l.StrictID == "" && l.defaultID == "" {
		stored, err := StoredIDs(ctx, p.client, p.want.Methods[0].Partition)
		if err != nil {
			return err
		}
		if len(stored) > 0 {
			l.StrictID = stored[0].ID
		}
	}
	if awsiam.IsGeneratedServerID(cmp.Or(l.StrictID, l.defaultID)) {
		return nil
	}
	roots, _, err := p.client.Connect().CARoots(consistentRead(ctx))
	if err == nil && roots.TrustDomain == "" {
		err = errors.New("the cluster has no mesh CA")
	}
	if err != nil {
		return fmt.Errorf("strict: failed to read the trust domain, which strict auth methods need unless server_id ends with .lictor: %w", err)
	}
	l.trustDomain = roots.TrustDomain
	return nil
}

// withServerID binds a strict auth method. Tasks without an ID sign only a generated one, so any other gets the trust domain beside it.
func (l Logins) withServerID(have strictness, m api.ACLAuthMethod) api.ACLAuthMethod {
	id := cmp.Or(l.ServerID, l.StrictID, have.ServerIDHeaderValue, l.defaultID, l.trustDomain)
	if id == have.ServerIDHeaderValue {
		return l.withoutFormerIDs(have, m)
	}
	m = withSetting(withoutSetting(m, taskrole.OtherServerIDsKey), serverIDKey, id)
	if l.trustDomain != "" && l.trustDomain != id {
		m = withSetting(m, taskrole.OtherServerIDsKey, []string{l.trustDomain})
	}
	return m
}

// withoutFormerIDs removes the OtherServerIDs that withServerID would not store beside the method's ID.
func (l Logins) withoutFormerIDs(have strictness, m api.ACLAuthMethod) api.ACLAuthMethod {
	kept := slices.DeleteFunc(slices.Clone(have.OtherServerIDs), func(id string) bool {
		isDomain := id == l.trustDomain || l.trustDomain == "" && trustDomainPattern.MatchString(id)
		return !isDomain || awsiam.IsGeneratedServerID(have.ServerIDHeaderValue)
	})
	switch {
	case l.ofControlPlane || len(kept) == len(have.OtherServerIDs):
		return m
	case len(kept) == 0:
		return withoutSetting(m, taskrole.OtherServerIDsKey)
	}
	return withSetting(m, taskrole.OtherServerIDsKey, kept)
}

// hasFormerIDs reports whether s accepts more IDs than withServerID stores.
func (s strictness) hasFormerIDs() bool {
	if len(s.OtherServerIDs) == 1 && !awsiam.IsGeneratedServerID(s.ServerIDHeaderValue) {
		return !trustDomainPattern.MatchString(s.OtherServerIDs[0])
	}
	return len(s.OtherServerIDs) > 0
}

package aclsetup

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/model/setuprecord"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// InPlace returns those of some grants that the objects of a partition have now.
func InPlace(ctx context.Context, client *api.Client, partition string, grants []grant) (setuprecord.Record, error) {
	// One read serves all grants that differ only in what the object has.
	objects := map[grant]bool{}
	for _, g := range grants {
		switch {
		case g.Kind == setuprecord.MainRule || g.Kind == setuprecord.Rule:
			g = grant{Kind: setuprecord.Rule, Name: g.Name}
		case g.Method() != "":
			g = grant{Owner: g.Owner, Kind: setuprecord.Method, Name: g.Name}
		case g.Kind == setuprecord.RolePolicy:
			g = setuprecord.RoleIn("", g.Name)
		}
		objects[g] = true
	}

	stored := setuprecord.Record{}
	for object := range objects {
		err := readGrants(ctx, client, partition, object, stored)
		if err != nil && !IsMissing(err) && !isMissingScope(err) {
			return nil, fmt.Errorf("failed to read %s %q: %w", object.Kind, object.Name, err)
		}
	}

	inPlace := setuprecord.Record{}
	for _, g := range grants {
		if stored[g] {
			inPlace.Add(g)
		}
	}
	return inPlace, nil
}

// readGrants adds the grants of one object to stored.
func readGrants(ctx context.Context, client *api.Client, partition string, object grant, stored setuprecord.Record) error {
	acl := client.ACL()
	opts := queryOptions(ctx, partition, "")
	switch object.Kind {
	case setuprecord.Policy:
		policy, _, err := acl.PolicyReadByName(object.Name, opts)
		stored[object] = policy != nil
		return err
	case setuprecord.AnonymousPolicy:
		token, _, err := acl.TokenRead(anonymousAccessor, consistentRead(ctx))
		stored[object] = token != nil && hasLink(token.Policies, object.Name)
		return err
	case setuprecord.DefaultPolicy:
		ns, _, err := client.Namespaces().Read(tenancy.DefaultName, opts)
		stored[object] = ns != nil && readsAcross(ns)
		return err
	case setuprecord.Namespace:
		ns, _, err := client.Namespaces().Read(object.Name, opts)
		stored[object] = ns != nil && ns.DeletedAt == nil
		return err
	case setuprecord.Role:
		role, _, err := acl.RoleReadByName(object.Name, queryOptions(ctx, partition, object.Value))
		if role != nil {
			stored.Add(roleGrants(*role)...)
		}
		return err
	case setuprecord.Method:
		method, _, err := acl.AuthMethodRead(object.Name, opts)
		if method != nil {
			method.Name = object.Name // The servers ignore the case of names.
			maps.Copy(stored, GrantsIn(*method, object.Owner))
		}
		return err
	case setuprecord.Rule:
		rules, _, err := acl.BindingRuleList(object.Name, opts)
		for _, rule := range rules {
			stored.Add(ruleGrants(*rule, object.Name)...)
		}
		return err
	}
	stored[object] = true // Only the release that has written an unknown kind can tell that it is removed.
	return nil
}

func hasLink(links []*api.ACLLink, name string) bool {
	return slices.ContainsFunc(links, func(l *api.ACLLink) bool { return l.Name == name })
}

// Removed returns those of some recorded grants that the objects of a partition no longer have.
func Removed(ctx context.Context, client *api.Client, partition string, grants []grant) (setuprecord.Record, error) {
	inPlace, err := InPlace(ctx, client, partition, grants)
	if err != nil {
		return nil, err
	}
	removed := setuprecord.Record{}
	removed.Add(grants...)
	maps.DeleteFunc(removed, func(g grant, _ bool) bool { return inPlace[g] })
	return removed, nil
}

// AnyExists reports whether a partition has one of some policies and roles. The description has to match too, since other programs use
// the same names.
func AnyExists(ctx context.Context, client *api.Client, partition string, policies []api.ACLPolicy, roles []api.ACLRole) (bool, error) {
	opts := queryOptions(ctx, partition, "")
	for _, want := range policies {
		have, _, err := client.ACL().PolicyReadByName(want.Name, opts)
		if err != nil && !IsMissing(err) && !isMissingScope(err) {
			return false, fmt.Errorf("failed to read policy %q: %w", want.Name, err)
		}
		if have != nil && have.Description == want.Description {
			return true, nil
		}
	}
	for _, want := range roles {
		have, _, err := client.ACL().RoleReadByName(want.Name, opts)
		if err != nil && !IsMissing(err) && !isMissingScope(err) {
			return false, fmt.Errorf("failed to read role %q: %w", want.Name, err)
		}
		if have != nil && have.Description == want.Description {
			return true, nil
		}
	}
	return false, nil
}

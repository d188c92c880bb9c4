package aclsetup

import (
	"context"
	"fmt"
	"slices"

	"github.com/hashicorp/consul/api"
)

// PlanDestroy returns the changes that delete all objects of r. The partition and the anonymous token's policy are
// kept, since other applications may use them. Deleting an auth method deletes its tokens and binding rules too.
func (r Resources) PlanDestroy(ctx context.Context, client *api.Client) ([]Change, error) {
	p := &planner{client: client, want: r}
	for _, m := range r.Methods {
		have, _, err := client.ACL().AuthMethodRead(m.Name, queryOptions(ctx, m.Partition, m.Namespace))
		var details []string
		if err == nil && have != nil {
			if details, err = p.endedTokens(ctx, m); err != nil {
				return nil, err
			}
			details = append(details, p.lostTrust(have)...)
		}
		if err := p.addDelete(err, have != nil, "auth method", m.Name, details, func(ctx context.Context) error {
			_, err := client.ACL().AuthMethodDelete(m.Name, writeOptions(ctx, m.Partition, m.Namespace))
			return err
		}); err != nil {
			return nil, err
		}
	}
	for _, role := range r.Roles {
		have, _, err := client.ACL().RoleReadByName(role.Name, queryOptions(ctx, role.Partition, role.Namespace))
		if err := p.addDelete(err, have != nil, "role", role.Name, nil, func(ctx context.Context) error {
			_, err := client.ACL().RoleDelete(have.ID, writeOptions(ctx, role.Partition, role.Namespace))
			return err
		}); err != nil {
			return nil, err
		}
	}
	for _, policy := range r.Policies {
		have, _, err := client.ACL().PolicyReadByName(policy.Name, queryOptions(ctx, policy.Partition, policy.Namespace))
		if err := p.addDelete(err, have != nil, "policy", policy.Name, nil, func(ctx context.Context) error {
			_, err := client.ACL().PolicyDelete(have.ID, writeOptions(ctx, policy.Partition, policy.Namespace))
			return err
		}); err != nil {
			return nil, err
		}
	}
	return slices.Clip(p.list), nil
}

// endedTokens describes the tokens deleted together with an auth method.
func (p *planner) endedTokens(ctx context.Context, m api.ACLAuthMethod) ([]string, error) {
	opts := queryOptions(ctx, m.Partition, "*") // a namespace rule may choose the namespace of a token
	tokens, _, err := p.client.ACL().TokenListFiltered(api.ACLTokenFilterOptions{AuthMethod: m.Name}, opts)
	if err != nil {
		return nil, fmt.Errorf("failed to list tokens of auth method %q: %w", m.Name, err)
	}
	if len(tokens) == 0 {
		return nil, nil
	}
	return []string{fmt.Sprintf("also deletes its login tokens (currently %d): running tasks lose access", len(tokens))}, nil
}

func (p *planner) addDelete(err error, there bool, kind, name string, details []string, do func(context.Context) error) error {
	if err != nil && !IsMissing(err) {
		return fmt.Errorf("failed to read %s %q: %w", kind, name, err)
	}
	if err == nil && there {
		p.add(Delete, kind, name, details, do)
	}
	return nil
}

func queryOptions(ctx context.Context, partition, namespace string) *api.QueryOptions {
	opts := consistentRead(ctx)
	opts.Partition, opts.Namespace = partition, namespace
	return opts
}

// Config returns the client configuration from the environment without its namespace and partition: each request sets
// both.
func Config() *api.Config {
	config := api.DefaultConfig()
	for _, scope := range []*string{&config.Namespace, &config.Partition} {
		if *scope != "" {
			*scope = "default" // the client would replace an empty value with the environment's
		}
	}
	return config
}

func writeOptions(ctx context.Context, partition, namespace string) *api.WriteOptions {
	opts := write(ctx)
	opts.Partition, opts.Namespace = partition, namespace
	return opts
}

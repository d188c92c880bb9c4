package configdir

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/cli/apiconn"
	"github.com/lictor/lictor/internal/cli/meshdir"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// servers reads and writes the entries of a cluster.
type servers struct {
	conn  apiconn.Conn
	env   *command.Env
	flags tenancy.Scope // of -partition and -namespace or their variables; parts can be empty
	token tenancy.Scope

	noToken bool // the note about it is still to be printed
}

func connect(ctx context.Context, env *command.Env, conn apiconn.Conn) (*servers, error) {
	config, err := conn.Config(env)
	if err != nil {
		return nil, err
	}
	s := &servers{conn: conn, flags: tenancy.Scope{Partition: strings.ToLower(config.Partition), Namespace: strings.ToLower(config.Namespace)}}
	// Each request names its scope itself.
	s.conn.Partition, s.conn.Namespace = "", ""
	s.env = &command.Env{Out: env.Out, Err: env.Err, Getenv: func(name string) string {
		if name == api.HTTPPartitionEnvName || name == api.HTTPNamespaceEnvName {
			return ""
		}
		return env.Getenv(name)
	}}
	if s.noToken = config.Token == ""; !s.noToken {
		_, err = s.conn.Raw(ctx, s.env, apiconn.Call{Method: http.MethodGet, Path: "/v1/acl/token/self"}, &s.token)
		if err != nil && status(err) != http.StatusUnauthorized { // ACLs are disabled
			return nil, fmt.Errorf("reading the token: %w", err)
		}
	}
	s.token.Partition, s.token.Namespace = cmp.Or(s.token.Partition, tenancy.DefaultName), cmp.Or(s.token.Namespace, tenancy.DefaultName)
	return s, nil
}

func status(err error) int {
	var response api.StatusError
	if errors.As(err, &response) {
		return response.Code
	}
	return 0
}

// partitions returns the partition of the flags, or else all that the token may list, at least its own. filtered reports
// whether there may be others for which the token can have permissions.
func (s *servers) partitions(ctx context.Context) (names []string, filtered bool, err error) {
	if s.flags.Partition != "" {
		return []string{s.flags.Partition}, false, nil
	}
	var list []struct{ Name string }
	_, err = s.conn.Raw(ctx, s.env, apiconn.Call{Method: http.MethodGet, Path: "/v1/partitions"}, &list)
	if err != nil && status(err) != http.StatusForbidden {
		return nil, false, fmt.Errorf("listing the partitions: %w", err)
	}
	names = []string{s.token.Partition}
	for _, p := range list {
		if p.Name != s.token.Partition {
			names = append(names, p.Name)
		}
	}
	return names, err != nil && s.token.Partition == tenancy.DefaultName, nil
}

// selected reports whether e is in the scope of the flags.
func (s *servers) selected(e *entry) bool {
	return e.Partition == cmp.Or(s.flags.Partition, e.Partition) && e.Namespace == cmp.Or(s.flags.Namespace, e.Namespace)
}

// entries returns the entries of partitions that the token may read. filtered reports whether the flags may select others.
func (s *servers) entries(ctx context.Context, partitions []string) (all []*entry, filtered bool, err error) {
	for _, partition := range partitions {
		namespaces, hidden, err := s.namespaces(ctx, partition)
		if err != nil {
			return nil, false, err
		}
		filtered = filtered || hidden && !slices.Contains(namespaces, s.flags.Namespace)
		for _, kind := range configentry.Kinds() {
			for _, namespace := range namespacesOf(kind, namespaces) {
				found, hidden, err := s.list(ctx, kind, tenancy.Scope{Partition: partition, Namespace: namespace})
				if selected := cmp.Or(s.flags.Namespace, namespace); hidden && selected != namespace {
					if hidden = false; namespace == tenancy.Wildcard && slices.Contains(namespaces, selected) {
						_, hidden, err = s.list(ctx, kind, tenancy.Scope{Partition: partition, Namespace: selected})
					}
				}
				if err != nil {
					return nil, false, fmt.Errorf("reading the %s of %s/%s: %w", kind, partition, namespace, err)
				}
				all, filtered = append(all, found...), filtered || hidden
			}
		}
	}
	return all, filtered, nil
}

// namespaces returns the namespaces of a partition in which the token has permissions. filtered reports whether there are others.
func (s *servers) namespaces(ctx context.Context, partition string) (names []string, filtered bool, err error) {
	var list []struct{ Name string }
	call := apiconn.Call{Method: http.MethodGet, Path: "/v1/namespaces", Query: url.Values{"partition": {partition}}}
	header, err := s.conn.Raw(ctx, s.env, call, &list)
	if err != nil {
		return nil, false, fmt.Errorf("listing the namespaces of %s: %w", partition, err)
	}
	if s.noToken && header.Get("X-Consul-Default-Acl-Policy") == "deny" { // responses to anonymous requests are never marked as filtered
		s.noToken = false
		fmt.Fprintln(s.env.Err, "Warning: the command has no token, so ACLs may hide most entries: run lictor login, or set CONSUL_HTTP_TOKEN")
	}
	names = []string{tenancy.DefaultName}
	for _, n := range list {
		if n.Name != tenancy.DefaultName {
			names = append(names, n.Name)
		}
	}
	return names, header.Get("X-Consul-Results-Filtered-By-ACLs") == "true", nil
}

// namespacesOf returns the namespaces of the requests that list a kind. Only intentions can be listed with the wildcard.
func namespacesOf(kind configentry.Kind, all []string) []string {
	switch {
	case kind == configentry.KindServiceIntentions:
		return []string{tenancy.Wildcard}
	case !meshdir.Namespaced(kind):
		return []string{tenancy.DefaultName}
	}
	return all
}

func (s *servers) list(ctx context.Context, kind configentry.Kind, scope tenancy.Scope) (all []*entry, filtered bool, err error) {
	var objects []map[string]any
	query := url.Values{"partition": {scope.Partition}, "ns": {scope.Namespace}}
	header, err := s.conn.Raw(ctx, s.env, apiconn.Call{Method: http.MethodGet, Path: "/v1/config/" + string(kind), Query: query}, &objects)
	if err != nil {
		return nil, false, err
	}
	for _, object := range objects {
		index, _ := object["ModifyIndex"].(float64)
		delete(object, "Hash")
		e := &entry{index: uint64(index)}
		if e.Entry, err = configentry.Decode(object); err != nil {
			return nil, false, fmt.Errorf("cannot decode config entry %v (lictor may be older than the servers): %w", object["Name"], err)
		}
		e.Scope = tenancy.Scope{Partition: scope.Partition, Namespace: cmp.Or(e.Namespace, tenancy.DefaultName)}
		e.takeOwner()
		_ = e.Normalize() // sorts and completes in any case; an entry without its secret is invalid
		all = append(all, e)
	}
	return all, header.Get("X-Consul-Results-Filtered-By-ACLs") == "true", nil
}

// txn sends a transaction with flags such as dry-run. Errors of its operations are in the result.
func (s *servers) txn(ctx context.Context, ops []configentry.TxnOp, flags ...string) (*configentry.TxnResult, error) {
	call := apiconn.Call{Method: http.MethodPut, Path: "/v1/config-txn", Query: url.Values{"steps": {"true"}}, Body: ops}
	for _, flag := range flags {
		call.Query.Set(flag, "true")
	}
	var result configentry.TxnResult
	_, err := s.conn.Raw(ctx, s.env, call, &result)
	var response api.StatusError
	errors.As(err, &response)
	switch response.Code {
	case http.StatusRequestEntityTooLarge:
		return nil, fmt.Errorf("the changes are too large for one transaction; apply a part of the files first: %w", err)
	case http.StatusConflict:
		if json.Unmarshal([]byte(response.Body), &result) == nil && len(result.Errors) > 0 {
			return &result, nil
		}
	}
	return &result, err
}

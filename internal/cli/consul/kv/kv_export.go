package kv

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/cli/apiconn"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/strict"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// exportedPair is a pair in the JSON format of kv export and kv import.
type exportedPair struct {
	Key       string `json:"key"`
	Flags     uint64 `json:"flags"`
	Value     string `json:"value"` // base64
	Namespace string `json:"namespace,omitempty"`
	Partition string `json:"partition,omitempty"`

	decoded []byte // Value, in an import
}

func kvExport() *command.Command {
	var c apiconn.Conn
	return &command.Command{
		Name: "export", Args: "[PREFIX]", Short: "Export all keys with a prefix as JSON",
		Flags: c.Scoped,
		Run: func(ctx context.Context, env *command.Env, args []string) error {
			prefix, err := kvKey(args)
			if err != nil {
				return err
			}
			client, err := c.Open(env)
			if err != nil {
				return err
			}
			pairs, _, err := client.KV().List(prefix, c.Read(ctx))
			if err != nil {
				return command.Errorf("Error! Failed to query the keys: %w", err)
			}
			out := make([]exportedPair, len(pairs))
			for i, p := range pairs {
				out[i] = exportedPair{
					Key: p.Key, Flags: p.Flags, Value: base64.StdEncoding.EncodeToString(p.Value), Namespace: p.Namespace, Partition: p.Partition,
				}
			}
			text, err := json.MarshalIndent(out, "", "\t")
			if err != nil {
				return command.Errorf("Error! Failed to export the keys: %w", err)
			}
			fmt.Fprintln(env.Out, string(text))
			return nil
		},
	}
}

func kvImport() *command.Command {
	var c apiconn.Conn
	var prefix string
	return &command.Command{
		Name: "import", Args: "[DATA]", Short: "Import keys that consul kv export wrote",
		Long: "DATA is JSON as written by kv export; @file reads a file, - reads standard input. " +
			"The keys are written in their order, up to 64 in one transaction. The import stops at the first key that fails.",
		Flags: func(fs *flag.FlagSet) {
			c.Scoped(fs)
			fs.StringVar(&prefix, "prefix", "", "`prefix` to add to every key, joined with a slash")
		},
		Run: func(ctx context.Context, env *command.Env, args []string) error {
			entries, err := readExport(env, args)
			if err != nil {
				return err
			}
			client, err := c.Open(env)
			if err != nil {
				return err
			}
			defaults := tenancy.Scope{Namespace: env.Getenv(api.HTTPNamespaceEnvName), Partition: env.Getenv(api.HTTPPartitionEnvName)}
			pairs := make([]*api.KVPair, len(entries))
			for i, e := range entries {
				pairs[i] = &api.KVPair{
					Key: joinPrefix(prefix, e.Key), Flags: e.Flags, Value: e.decoded,
					Namespace: cmp.Or(c.Namespace, e.Namespace, defaults.Namespace), Partition: cmp.Or(c.Partition, e.Partition, defaults.Partition),
				}
			}
			return newImporter(client, env.Out, defaults).write(ctx, pairs)
		},
	}
}

// joinPrefix joins prefix and key with one slash.
func joinPrefix(prefix, key string) string {
	if prefix == "" {
		return key
	}
	return strings.TrimSuffix(prefix, "/") + "/" + key
}

func readExport(env *command.Env, args []string) ([]exportedPair, error) {
	switch {
	case len(args) == 0:
		return nil, command.Errorf("Error! Missing DATA argument")
	case len(args) > 1:
		return nil, command.Errorf("Too many arguments (expected 1, got %d)", len(args))
	}
	data, err := command.Load(env, args[0])
	if err != nil {
		return nil, command.Errorf("Error! %w", err)
	}
	var list []json.RawMessage
	if err := json.Unmarshal([]byte(data), &list); err != nil {
		if _, missing := os.Stat(args[0]); missing == nil {
			return nil, command.Errorf("Cannot unmarshal data: %w. To import a file with this name, use @%s", strict.TypeError(err), args[0])
		}
		if syntax := (*json.SyntaxError)(nil); errors.As(err, &syntax) {
			return nil, command.Errorf("Cannot unmarshal data: %w", strict.WithPosition([]byte(data), err))
		}
		return nil, command.Errorf("Cannot unmarshal data: the input %w", strict.TypeError(err))
	}
	entries := make([]exportedPair, len(list)) // all are checked before the first write
	for i, text := range list {
		e := &entries[i]
		if err := json.Unmarshal(text, e); err != nil { // after a type error the other fields are set
			return nil, command.Errorf("Cannot unmarshal data: entry %d (key %q): %w", i+1, e.Key, strict.TypeError(err))
		}
		if e.decoded, err = base64.StdEncoding.DecodeString(e.Value); err != nil {
			return nil, command.Errorf("Error base 64 decoding value for key: %s: %w", e.Key, err)
		}
	}
	return entries, nil
}

package kv

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/command"
)

// exportedPair is a pair in the JSON format of kv export and kv import.
type exportedPair struct {
	Key       string `json:"key"`
	Flags     uint64 `json:"flags"`
	Value     string `json:"value"` // base64
	Namespace string `json:"namespace,omitempty"`
	Partition string `json:"partition,omitempty"`
}

func kvExport() *command.Command {
	var c command.Conn
	return &command.Command{
		Name: "export", Args: "[PREFIX]", Short: "Write all keys with a prefix as JSON",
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
				out[i] = exportedPair{p.Key, p.Flags, base64.StdEncoding.EncodeToString(p.Value), p.Namespace, p.Partition}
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
	var c command.Conn
	var prefix string
	return &command.Command{
		Name: "import", Args: "[DATA]", Short: "Write the keys of an export",
		Long: "DATA is JSON as kv export writes it. If it begins with @ it names a file, and - stands for standard input.",
		Flags: func(fs *flag.FlagSet) {
			c.Scoped(fs)
			fs.StringVar(&prefix, "prefix", "", "`text` to put in front of every key, with a slash between them")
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
			for _, e := range entries {
				value, err := base64.StdEncoding.DecodeString(e.Value)
				if err != nil {
					return command.Errorf("Error base 64 decoding value for key: %s: %w", e.Key, err)
				}
				pair := &api.KVPair{Key: joinPrefix(prefix, e.Key), Flags: e.Flags, Value: value}
				q := c.Write(ctx)
				q.Namespace, q.Partition = cmp.Or(c.Namespace, e.Namespace), cmp.Or(c.Partition, e.Partition)
				if _, err := client.KV().Put(pair, q); err != nil {
					return command.Errorf("Error! Failed writing data for key %s: %w", pair.Key, err)
				}
				command.Fprintf(env.Out, "Imported: %s\n", pair.Key)
			}
			return nil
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
	var entries []exportedPair
	if err := json.Unmarshal([]byte(data), &entries); err != nil {
		if _, missing := os.Stat(args[0]); missing == nil {
			return nil, command.Errorf("Cannot unmarshal data: %w. To import the file of that name write @%s", err, args[0])
		}
		return nil, command.Errorf("Cannot unmarshal data: %w", err)
	}
	return entries, nil
}

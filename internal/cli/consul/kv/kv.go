package kv

import (
	"context"
	"encoding/base64"
	"flag"
	"fmt"
	"io"
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/cli/apiconn"
	"github.com/lictor/lictor/internal/lib/command"
)

func kv() *command.Command {
	return &command.Command{
		Name:     "kv",
		Mistaken: map[string]string{"list": "get -keys", "ls": "get -keys"},
		Short:    "Read and write the key-value store",
		Sub:      []*command.Command{kvDelete(), kvExport(), kvGet(), kvImport(), kvPut()},
	}
}

var errNoKV = command.Errorf("Error! Missing KEY argument")

// kvKey returns the key in the arguments without one leading slash.
func kvKey(args []string) (string, error) {
	switch len(args) {
	case 0:
		return "", nil
	case 1:
		return strings.TrimPrefix(args[0], "/"), nil
	}
	return "", command.Errorf("Too many arguments (expected 1, got %d)", len(args))
}

func kvGet() *command.Command {
	var c apiconn.Base
	var show kvShow
	var keys, recurse bool
	var separator string
	return &command.Command{
		Name: "get", Args: "[KEY]", Short: "Show the value of a key, or of all keys with a prefix",
		Flags: func(fs *flag.FlagSet) {
			c.Scoped(fs)
			c.FormatFlag(fs)
			fs.BoolVar(&show.base64, "base64", false, "show values in base64")
			fs.BoolVar(&show.detailed, "detailed", false, "also show the key's metadata, such as flags, indexes and session")
			fs.BoolVar(&keys, "keys", false, "show the keys that begin with KEY, without values")
			fs.BoolVar(&recurse, "recurse", false, "show all keys that begin with KEY")
			fs.StringVar(&separator, "separator", "/", "with -keys, list each key only up to the next `separator`, like a directory listing")
		},
		Run: func(ctx context.Context, env *command.Env, args []string) error {
			key, err := kvKey(args)
			if err != nil {
				return err
			}
			if key == "" && !keys && !recurse {
				return errNoKV
			}
			client, err := c.Open(env)
			if err != nil {
				return err
			}
			switch {
			case keys:
				return printKeys(env, client, c.Read(ctx), key, separator, c.JSON())
			case recurse:
				return printTree(env, client, c.Read(ctx), key, show, c.JSON())
			}
			pair, _, err := client.KV().Get(key, c.Read(ctx))
			if err != nil {
				return command.Errorf("Error querying Consul agent: %w", err)
			}
			if pair == nil {
				return command.Errorf("Error! No key exists at: %s", key)
			}
			if c.JSON() {
				return command.PrintIndented(env, pair)
			}
			if show.detailed {
				show.block(env.Out, pair)
				return nil
			}
			fmt.Fprintln(env.Out, show.value(pair))
			return nil
		},
	}
}

func printKeys(env *command.Env, client *api.Client, q *api.QueryOptions, prefix, separator string, asJSON bool) error {
	list, _, err := client.KV().Keys(prefix, separator, q)
	if err != nil {
		return command.Errorf("Error querying Consul agent: %w", err)
	}
	if asJSON {
		return command.PrintList(env, list)
	}
	for _, key := range list {
		command.Fprintf(env.Out, "%s\n", key)
	}
	return nil
}

func printTree(env *command.Env, client *api.Client, q *api.QueryOptions, prefix string, show kvShow, asJSON bool) error {
	pairs, _, err := client.KV().List(prefix, q)
	if err != nil {
		return command.Errorf("Error querying Consul agent: %w", err)
	}
	if asJSON {
		return command.PrintList(env, pairs)
	}
	for i, pair := range pairs {
		switch {
		case !show.detailed:
			command.Fprintf(env.Out, "%s:", pair.Key)
			fmt.Fprintln(env.Out, show.value(pair))
			continue
		case i > 0:
			fmt.Fprintln(env.Out)
		}
		show.block(env.Out, pair)
	}
	return nil
}

// kvShow has the flags for the output format of pairs.
type kvShow struct{ base64, detailed bool }

func (s kvShow) value(p *api.KVPair) string {
	if s.base64 {
		return base64.StdEncoding.EncodeToString(p.Value)
	}
	return string(p.Value)
}

func (s kvShow) block(w io.Writer, p *api.KVPair) {
	line := func(label string, value any) { command.Fprintf(w, "%-17s%v\n", label, value) }
	line("CreateIndex", p.CreateIndex)
	line("Flags", p.Flags)
	line("Key", p.Key)
	line("LockIndex", p.LockIndex)
	line("ModifyIndex", p.ModifyIndex)
	session := p.Session
	if session == "" {
		session = "-"
	}
	line("Session", session)
	fmt.Fprintf(w, "%-17s%s\n", "Value", s.value(p)) // not escaped, for scripts
	if p.Namespace != "" {
		line("Namespace", p.Namespace)
	}
	if p.Partition != "" {
		line("Partition", p.Partition)
	}
}

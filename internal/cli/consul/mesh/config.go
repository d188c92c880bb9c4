package mesh

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"syscall"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/internal/cli/apiconn"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/model/configentry"
)

// configGroup has the commands for config entries.
func configGroup() *command.Command {
	return &command.Command{
		Name: "config", Short: "Read and write config entries",
		Sub: []*command.Command{configDelete(), configList(), configRead(), configWrite()},
	}
}

// casHint follows the errors about a failed check-and-set, which scripts match.
const casHint = "The entry's ModifyIndex differs from -modify-index: consul config read shows the current one."

// compare has the flags for check-and-set writes.
type compare struct {
	cas   bool
	index uint64
}

func (c *compare) register(fs *flag.FlagSet) {
	fs.BoolVar(&c.cas, "cas", false, "check-and-set: proceed only if the entry's ModifyIndex equals -modify-index")
	fs.Uint64Var(&c.index, "modify-index", 0, "expected modify `index` of the entry, for -cas")
}

func (c *compare) query() url.Values {
	if !c.cas {
		return nil
	}
	return url.Values{"cas": {strconv.FormatUint(c.index, 10)}}
}

// entryFile parses the config entry in a file, or on standard input for "-".
func entryFile(env *command.Env, path string) (configentry.Write, error) {
	text, err := command.LoadFile(env, path)
	if errors.Is(err, syscall.EISDIR) {
		err = command.Errorf("%w\nPass one file. lictor apply syncs a directory.", err)
	}
	if err != nil {
		return configentry.Write{}, command.Errorf("Failed to load data: %w", err)
	}
	entry, err := config.EntryText([]byte(text))
	if err != nil {
		return entry, command.Errorf("Failed to decode config entry input: %w", err)
	}
	for _, warning := range entry.Converted { // the servers get the converted values
		command.Fprintf(env.Err, "Warning: %s\n", warning)
	}
	if entry.Kind == configentry.KindMesh {
		entry.Name = cmp.Or(entry.Name, configentry.MeshName)
	}
	return entry, nil
}

func configWrite() *command.Command {
	var b apiconn.Base
	var c compare
	return &command.Command{
		Name: "write", Args: "FILE|-", Short: "Create or replace a config entry",
		Long: "FILE holds one entry, in HCL or JSON, with keys in CamelCase or snake_case. With -cas and no -modify-index the entry " +
			"is written only if it does not exist yet. Fields that Consul does not have, such as Mode, Names and Ports, keep their " +
			"stored value if FILE leaves them out; an empty value clears them.",
		Flags: func(fs *flag.FlagSet) {
			b.Server(fs)
			b.Tenancy(fs)
			c.register(fs)
		},
		Run: func(ctx context.Context, env *command.Env, args []string) error {
			if len(args) != 1 {
				return command.UsageErrorf("Must provide exactly one positional argument to specify the config entry to write")
			}
			entry, err := entryFile(env, args[0])
			if err != nil {
				return err
			}
			name := fmt.Sprintf("%s/%s", entry.Kind, entry.Name)
			body, err := entry.Body()
			if err != nil {
				return command.Errorf("Error encoding config entry %s: %w", name, err)
			}
			done := false
			header, err := b.Raw(ctx, env, apiconn.Call{Method: http.MethodPut, Path: "/v1/config", Query: c.query(), Body: body}, &done)
			switch {
			case err != nil:
				return command.Errorf("Error writing config entry %s: %w", name, err)
			case !done:
				return command.Errorf("Config entry not updated: %s\n%s", name, casHint)
			}
			command.Fprintf(env.Out, "Config entry written: %s\n", name)
			apiconn.PrintWarnings(env, header)
			return nil
		},
	}
}

func configRead() *command.Command {
	var b apiconn.Base
	var kind, name string
	return &command.Command{
		Name: "read", Short: "Show a config entry as JSON",
		Flags: func(fs *flag.FlagSet) {
			b.Server(fs)
			b.Tenancy(fs)
			fs.StringVar(&kind, "kind", "", "`kind` of the entry")
			fs.StringVar(&name, "name", "", "`name` of the entry")
		},
		Run: func(ctx context.Context, env *command.Env, _ []string) error {
			switch "" {
			case kind:
				return command.UsageErrorf("Must specify the -kind parameter")
			case name:
				return command.UsageErrorf("Must specify the -name parameter")
			}
			client, err := b.Open(env)
			if err != nil {
				return err
			}
			var entry any
			switch kind {
			case api.ServiceIntentions:
				entry, err = readIntentions(client, name, b.Conn.Read(ctx))
			case api.ProxyDefaults, api.ServiceDefaults:
				entry, err = readDefaults(client, kind, name, b.Conn.Read(ctx))
			case string(configentry.KindServiceAlarm): // the published client does not know the kind
				entry = new(json.RawMessage)
				_, err = client.Raw().Query("/v1/config/"+kind+"/"+name, entry, b.Conn.Read(ctx))
			default:
				entry, _, err = client.ConfigEntries().Get(kind, name, b.Conn.Read(ctx))
				if _, unknown := api.MakeConfigEntry(kind, name); unknown != nil { // the client's error suggests no kind
					_, unknown = configentry.ParseKind(kind)
					err = cmp.Or(unknown, err)
				}
			}
			if err != nil {
				return command.Errorf("Error reading config entry %s/%s: %w", kind, name, err)
			}
			text, err := json.MarshalIndent(entry, "", "    ")
			if err != nil {
				return command.Errorf("Failed to encode output data: %w", err)
			}
			fmt.Fprintln(env.Out, string(text))
			return nil
		},
	}
}

func configList() *command.Command {
	var b apiconn.Base
	var kind, filter string
	return &command.Command{
		Name: "list", Short: "List the names of the config entries of a kind",
		Flags: func(fs *flag.FlagSet) {
			b.Server(fs)
			b.Tenancy(fs)
			fs.StringVar(&kind, "kind", "", "`kind` of the entries")
			fs.StringVar(&filter, "filter", "", "filter `expression` for the entries")
		},
		Run: func(ctx context.Context, env *command.Env, _ []string) error {
			if kind == "" {
				return command.UsageErrorf("Must specify the -kind parameter")
			}
			client, err := b.Open(env)
			if err != nil {
				return err
			}
			q := b.Conn.Read(ctx)
			q.Filter = filter
			var list []struct{ Name string } // the published client does not know all kinds
			if _, err := client.Raw().Query("/v1/config/"+kind, &list, q); err != nil {
				return command.Errorf("Error listing config entries for kind %q: %w", kind, err)
			}
			for _, entry := range list {
				command.Fprintf(env.Out, "%s\n", entry.Name)
			}
			return nil
		},
	}
}

func configDelete() *command.Command {
	var b apiconn.Base
	var c compare
	var kind, name, file string
	return &command.Command{
		Name: "delete", Short: "Delete a config entry",
		Flags: func(fs *flag.FlagSet) {
			b.Server(fs)
			b.Tenancy(fs)
			c.register(fs)
			fs.StringVar(&kind, "kind", "", "`kind` of the entry")
			fs.StringVar(&name, "name", "", "`name` of the entry")
			fs.StringVar(&file, "filename", "", "`file` with the entry to delete, instead of -kind and -name")
		},
		Run: func(ctx context.Context, env *command.Env, _ []string) error {
			switch {
			case file != "" && cmp.Or(kind, name) != "":
				return command.UsageErrorf("filename can't be used with kind or name")
			case file == "" && kind == "":
				return command.UsageErrorf("Must specify the -kind or -filename parameter")
			case file == "" && name == "":
				return command.UsageErrorf("Must specify the -name parameter")
			case c.cas && c.index == 0:
				return command.UsageErrorf("Must specify a -modify-index greater than 0 with -cas")
			case !c.cas && c.index > 0:
				return command.UsageErrorf("Cannot specify -modify-index without -cas")
			}
			if file != "" {
				entry, err := entryFile(env, file)
				if err != nil {
					return err
				}
				kind, name = string(entry.Kind), entry.Name
				if err := useScopeOf(entry.Entry, &b.Conn); err != nil {
					return err
				}
			}
			var done any // a boolean only with -cas
			header, err := b.Raw(ctx, env, apiconn.Call{Method: http.MethodDelete, Path: "/v1/config/" + kind + "/" + name, Query: c.query()}, &done)
			switch {
			case err != nil:
				return command.Errorf("Error deleting config entry %s/%s: %w", kind, name, err)
			case done == false:
				return command.Errorf("Config entry not deleted: %s/%s\n%s", kind, name, casHint)
			}
			command.Fprintf(env.Out, "Config entry deleted: %s/%s\n", kind, name)
			apiconn.PrintWarnings(env, header)
			return nil
		},
	}
}

// useScopeOf makes the requests of conn go to the partition and namespace that an entry names.
func useScopeOf(e *configentry.Entry, conn *apiconn.Conn) error {
	if conn.Partition != "" && e.Partition != "" && !strings.EqualFold(conn.Partition, e.Partition) ||
		conn.Namespace != "" && e.Namespace != "" && !strings.EqualFold(conn.Namespace, e.Namespace) {
		return command.UsageErrorf("-partition or -namespace differs from that in the file")
	}
	conn.Partition, conn.Namespace = cmp.Or(e.Partition, conn.Partition), cmp.Or(e.Namespace, conn.Namespace)
	return nil
}

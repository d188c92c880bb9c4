package mesh

import (
	"cmp"
	"context"
	"encoding/json"
	"flag"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/cli/apiconn"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/strict"
	meshintention "github.com/lictor/lictor/internal/mesh/intention"
)

func intentionCreate() *command.Command {
	var c apiconn.Conn
	var o intentionOptions
	o.meta.Sep = "="
	return &command.Command{
		Name: "create", Args: "SRC DST | -file FILE...", Short: "Create an intention",
		Long: "SRC and DST are names of services, or * for all: name, namespace/name, or partition/namespace/name. " +
			"Without -deny the intention allows connections. With -file the arguments are files, each with one intention in JSON.",
		Flags: func(fs *flag.FlagSet) {
			c.Scoped(fs)
			o.from.register(fs)
			fs.BoolVar(&o.allow, "allow", false, "allow connections (default)")
			fs.BoolVar(&o.deny, "deny", false, "deny connections")
			fs.Var(&o.meta, "meta", "intention metadata as `key=value`; can be repeated")
			fs.BoolVar(&o.replace, "replace", false, "replace an existing intention with the same source and destination")
			fs.BoolVar(&o.file, "file", false, "read the intentions from the JSON files given as arguments")
		},
		Run: func(ctx context.Context, env *command.Env, args []string) error {
			list, err := o.intentions(env, args)
			if err != nil {
				return err
			}
			client, err := c.Open(env)
			if err != nil {
				return err
			}
			for _, i := range list {
				did, err := o.write(client, i, c.Read(ctx), c.Write(ctx))
				if err != nil {
					return err
				}
				command.Fprintf(env.Out, "%s: %s\n", did, describe(i))
			}
			return nil
		},
	}
}

type intentionOptions struct {
	allow, deny, replace, file bool
	meta                       command.PairsFlag
	from                       originFlags
}

// intentions returns the intentions in the arguments or files.
func (o *intentionOptions) intentions(env *command.Env, args []string) ([]*api.Intention, error) {
	switch {
	case o.allow && o.deny:
		return nil, command.Errorf("Only one of -allow or -deny may be specified.")
	case o.file && o.from != (originFlags{}):
		return nil, command.Errorf("Error: -source-peer and -source-sameness-group cannot be used with -file: " +
			"set SourcePeer or SourceSamenessGroup in the file instead")
	case o.file && len(args) == 0:
		return nil, command.Errorf("Error: must specify at least one file")
	case !o.file && len(args) != 2:
		return nil, command.Errorf("Error: must specify two arguments: source and destination")
	case !o.file:
		i, err := o.between(args[0], args[1])
		return []*api.Intention{i}, err
	}
	var list []*api.Intention
	for _, path := range args {
		text, err := command.LoadFile(env, path)
		if err != nil {
			return nil, err
		}
		i := &api.Intention{}
		if err := json.Unmarshal(strict.RemoveComments([]byte(text)), i); err != nil {
			return nil, command.Errorf("Error parsing intention file %q: %w", path, strict.WithPosition([]byte(text), err))
		}
		list = append(list, i)
	}
	return list, nil
}

func (o *intentionOptions) between(source, destination string) (*api.Intention, error) {
	source, err := o.from.source(source)
	if err != nil {
		return nil, err
	}
	origin, source := meshintention.CutOrigin(source)
	from, err := parseEnd(source)
	if err != nil {
		return nil, command.Errorf("Invalid intention source: %w", err)
	}
	to, err := parseEnd(destination)
	if err != nil {
		return nil, command.Errorf("Invalid intention destination: %w", err)
	}
	i := &api.Intention{
		SourcePartition: from.partition, SourceNS: from.namespace, SourceName: from.name,
		SourcePeer: origin.Peer, SourceSamenessGroup: origin.Group,
		DestinationPartition: to.partition, DestinationNS: to.namespace, DestinationName: to.name,
		SourceType: api.IntentionSourceConsul, Action: api.IntentionActionAllow, Meta: o.meta.Pairs,
	}
	if o.deny {
		i.Action = api.IntentionActionDeny
	}
	return i, nil
}

// write creates an intention. With -replace an existing intention with the same source and destination is replaced. The
// result is a description of the change.
func (o *intentionOptions) write(client *api.Client, i *api.Intention, r *api.QueryOptions, w *api.WriteOptions) (string, error) {
	connect := client.Connect()
	if o.replace {
		old, _, err := connect.IntentionGetExact(originOf(i).Join(argument(i.SourcePartition, i.SourceNS, i.SourceName)),
			argument(i.DestinationPartition, i.DestinationNS, i.DestinationName), r)
		if err != nil {
			return "", command.Errorf("Error looking up intention for replacement with source %q and destination %q: %w", sourceOf(i), destinationOf(i), err)
		}
		if old != nil {
			i.ID = old.ID
			if i.ID == "" {
				_, err = connect.IntentionUpsert(i, w)
			} else {
				//nolint:staticcheck // an intention with an ID is reached by that alone
				_, err = connect.IntentionUpdate(i, w)
			}
			if err != nil {
				return "", command.Errorf("Error replacing intention %q: %w", describe(i), err)
			}
			return "Replaced", nil
		}
	}
	//nolint:staticcheck // the other replaces what is there
	if _, _, err := connect.IntentionCreate(i, w); err != nil {
		return "", command.Errorf("Error creating intention %q: %w", describe(i), err)
	}
	return "Created", nil
}

// argument returns a service in the syntax of the API's parameters.
func argument(partition, namespace, name string) string {
	switch {
	case partition != "":
		return partition + "/" + cmp.Or(namespace, "default") + "/" + name
	case namespace != "":
		return namespace + "/" + name
	}
	return name
}

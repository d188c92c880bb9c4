package catalog

import (
	"cmp"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"net"
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/local"
	"github.com/lictor/lictor/internal/cli/apiconn"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/model/catalog"
)

func servicesRegister() *command.Command {
	var b apiconn.Base
	d := serviceFlags{meta: command.PairsFlag{Sep: "="}, addresses: command.PairsFlag{Sep: "="}}
	return &command.Command{
		Name: "register", Args: "[FILE...]", Short: "Register services with the agent",
		Long: "Registers the services in HCL or JSON files with `service` blocks or a `services` list, or one service described by flags. " +
			"Other settings in a file are ignored with a warning. " +
			"The agent keeps the services in its data directory until they are deregistered.",
		Flags: func(fs *flag.FlagSet) {
			b.Server(fs)
			b.Tenancy(fs)
			d.register(fs)
		},
		Run: func(ctx context.Context, env *command.Env, args []string) error {
			switch {
			case len(args) == 0 && !d.isSet():
				return command.Errorf("Service registration requires at least one argument or flags. Pass a service definition file, or -name.")
			case len(args) > 0 && d.isSet():
				return command.Errorf("Service registration requires arguments or -id, not both. Pass either files or flags such as -name and -id.")
			}
			list, err := serviceFiles(env, args)
			if err == nil && len(args) == 0 {
				list, err = d.service()
			}
			if err != nil {
				return err
			}
			client, err := b.Open(env)
			if err != nil {
				return err
			}
			for _, s := range list {
				if err := registerService(client, s, b.Write(ctx)); err != nil {
					return command.Errorf("Error registering service %q: %w", s.Name, err)
				}
				command.Fprintf(env.Out, "Registered service: %s\n", s.Name)
				if _, _, err := net.SplitHostPort(s.Address); err == nil || strings.Contains(s.Address, "://") {
					fmt.Fprintln(env.Err, "Warning: the address has a port or a scheme. Callers expect only the host: set the port separately.")
				}
			}
			return nil
		},
	}
}

// serviceFlags has the flags that describe a service.
type serviceFlags struct {
	id, name, address, socket, kind string
	port                            int
	tags                            command.ListFlag
	meta, addresses                 command.PairsFlag
}

func (d *serviceFlags) register(fs *flag.FlagSet) {
	fs.StringVar(&d.id, "id", "", "`ID` of the service, unique on the node (default: its name)")
	fs.StringVar(&d.name, "name", "", "`name` of the service")
	fs.StringVar(&d.address, "address", "", "`address` of the service (default: the node's address)")
	fs.IntVar(&d.port, "port", 0, "`port` of the service")
	fs.StringVar(&d.socket, "socket", "", "`path` of the Unix socket that the service listens on, instead of a port")
	fs.StringVar(&d.kind, "kind", "", "`kind` of the service, such as connect-proxy or mesh-gateway")
	fs.Var(&d.tags, "tag", "`tag` of the service; can be repeated")
	fs.Var(&d.meta, "meta", "service metadata as `key=value`; can be repeated")
	fs.Var(&d.addresses, "tagged-address", "tagged address of the service, as `name=address:port`; can be repeated")
}

func (d *serviceFlags) isSet() bool {
	return cmp.Or(d.id, d.name, d.address, d.socket, d.kind) != "" || d.port != 0 || len(d.tags)+len(d.meta.Pairs)+len(d.addresses.Pairs) > 0
}

func (d *serviceFlags) service() ([]local.ServiceDefinition, error) {
	s := local.ServiceDefinition{
		Kind: catalog.Kind(d.kind), ID: d.id, Name: d.name, Tags: d.tags, Meta: d.meta.Pairs,
		Address: d.address, Port: d.port, SocketPath: d.socket,
	}
	for name, text := range d.addresses.Pairs {
		a, err := api.ParseServiceAddr(text)
		if err != nil {
			return nil, command.Errorf("-tagged-address must be name=address:port: %w", err)
		}
		if s.TaggedAddresses == nil {
			s.TaggedAddresses = map[string]catalog.ServiceAddress{}
		}
		s.TaggedAddresses[name] = catalog.ServiceAddress{Address: a.Address, Port: a.Port}
	}
	return []local.ServiceDefinition{s}, nil
}

// registerService registers s, with the token of the service if set. It sends raw JSON because the published client
// lacks some fields of checks.
func registerService(client *api.Client, s local.ServiceDefinition, q *api.WriteOptions) error {
	q.Token, s.Token = s.Token.Reveal(), ""
	body, err := bodyOf(s)
	if err != nil {
		return err
	}
	_, err = client.Raw().Write("/v1/agent/service/register", body, nil, q)
	return err
}

// bodyOf returns the JSON object of v without empty fields, because older Consul agents reject unknown fields.
func bodyOf(v any) (map[string]any, error) {
	text, err := json.Marshal(v)
	if err != nil {
		return nil, err
	}
	var body map[string]any
	if err := json.Unmarshal(text, &body); err != nil {
		return nil, err
	}
	removeEmpty(body)
	return body, nil
}

// removeEmpty removes empty fields of a service and of its sidecar. Deeper fields stay, since false or zero may have a
// meaning there. An empty sidecar stays too, because it requests a sidecar with defaults.
func removeEmpty(body map[string]any) {
	for key, value := range body {
		switch value {
		case nil, "", false, 0.0:
			delete(body, key)
		}
		switch inner := value.(type) {
		case []any:
			if len(inner) == 0 {
				delete(body, key)
			}
		case map[string]any:
			if key == "Connect" || key == "SidecarService" {
				removeEmpty(inner)
			}
		}
	}
}

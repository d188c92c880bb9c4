package command

import (
	"context"
	"flag"
	"maps"
	"slices"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/shellquote"
)

// valueTimeout limits how long a shell waits for an agent.
const valueTimeout = 2 * time.Second

// valueSource has possible values: fixed words, or those that an agent returns. prefix is the part of the value that
// exists.
type valueSource struct {
	words []string
	read  func(client *api.Client, q *api.QueryOptions, prefix string) ([]string, error)
}

// flagValues has the sources of values by the name of the flag.
var flagValues = map[string]valueSource{
	"datacenter": {read: datacenters},
	"format":     {words: []string{"pretty", "json"}},
	"namespace":  {read: namespaces},
	"node":       {read: nodes},
	"partition":  {read: partitions},
	"service":    {read: services},
}

// flagSource returns the source of a flag's values. -name is the name of another object in each group of commands.
func flagSource(path []string, name string) valueSource {
	if name == "name" && len(path) == 2 && path[0] == "peering" && path[1] != "generate-token" && path[1] != "establish" {
		return valueSource{read: peerings}
	}
	return flagValues[name]
}

// argumentValues has the sources of arguments by the path of the command below its program.
var argumentValues = map[string]valueSource{
	"completion":       {words: []string{"bash", "fish", "zsh"}},
	"connect explain":  {read: services},
	"explain":          {read: services},
	"force-leave":      {read: nodes},
	"intention check":  {read: services},
	"intention create": {read: services},
	"intention delete": {read: services},
	"intention get":    {read: services},
	"intention match":  {read: services},
	"kv delete":        {read: keys},
	"kv export":        {read: keys},
	"kv get":           {read: keys},
	"kv put":           {read: keys},
	"namespace delete": {read: namespaces},
	"namespace read":   {read: namespaces},
	"partition delete": {read: partitions},
	"partition read":   {read: partitions},
	"rtt":              {read: nodes},
}

func keys(client *api.Client, q *api.QueryOptions, prefix string) ([]string, error) {
	list, _, err := client.KV().Keys(prefix, "/", q)
	return list, err
}

func services(client *api.Client, q *api.QueryOptions, _ string) ([]string, error) {
	all, _, err := client.Catalog().Services(q)
	return slices.Sorted(maps.Keys(all)), err
}

func nodes(client *api.Client, q *api.QueryOptions, _ string) ([]string, error) {
	all, _, err := client.Catalog().Nodes(q)
	return names(all, func(n *api.Node) string { return n.Node }), err
}

func datacenters(client *api.Client, q *api.QueryOptions, _ string) (all []string, err error) {
	_, err = client.Raw().Query("/v1/catalog/datacenters", &all, q) // Catalog().Datacenters has no timeout
	return all, err
}

func partitions(client *api.Client, q *api.QueryOptions, _ string) ([]string, error) {
	all, _, err := client.Partitions().List(q.Context(), q)
	return names(all, func(p *api.Partition) string { return p.Name }), err
}

func namespaces(client *api.Client, q *api.QueryOptions, _ string) ([]string, error) {
	all, _, err := client.Namespaces().List(q)
	return names(all, func(n *api.Namespace) string { return n.Name }), err
}

func peerings(client *api.Client, q *api.QueryOptions, _ string) ([]string, error) {
	all, _, err := client.Peerings().List(q.Context(), q)
	return names(all, func(p *api.Peering) string { return p.Name }), err
}

func names[T any](all []T, name func(T) string) []string {
	var out []string
	for _, v := range all {
		out = append(out, name(v))
	}
	return out
}

// values reads possible values from the agent that the flags of a command line select.
type values struct {
	ctx   context.Context
	env   *Env
	flags *flag.FlagSet
}

// of returns the values of a source, none after an error.
func (v values) of(source valueSource, prefix string) []suggestion {
	list := source.words
	if source.read != nil {
		list = v.read(source, prefix)
	}
	var found []suggestion
	for _, value := range list {
		if shellquote.Command(value) == value { // bash would interpret other names on the command line
			found = append(found, suggestion{value: value})
		}
	}
	return found
}

// read requests values with the address and token of the command line. A command without -http-addr calls no agent,
// even if it has a flag such as -datacenter.
func (v values) read(source valueSource, prefix string) []string {
	if v.flags.Lookup("http-addr") == nil {
		return nil
	}
	conn := Conn{Answer: valueTimeout}
	fs := flag.NewFlagSet("", flag.ContinueOnError)
	conn.Scoped(fs)
	v.flags.Visit(func(f *flag.Flag) {
		if fs.Lookup(f.Name) != nil {
			_ = fs.Set(f.Name, f.Value.String())
		}
	})
	client, err := conn.Open(v.env)
	if err != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(v.ctx, valueTimeout)
	defer cancel()
	list, err := source.read(client, conn.Read(ctx), prefix)
	if err != nil {
		return nil
	}
	return list
}

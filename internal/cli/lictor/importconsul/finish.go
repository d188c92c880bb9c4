package importconsul

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/cli/lictor"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/plural"
	"github.com/lictor/lictor/internal/model/tenancy"
)

const shownServices = 20

const finishDetails = `Use the same -http-addr as for the import.

The command refuses while instances of the old cluster can still get calls, or while their health is
unknown. With -from, it checks these instances in the old cluster. Otherwise it checks their copies in the
new cluster.

As after any rotation of the CA, the shared root stays trusted for twice the lifetime of a service's
certificate.`

func finishCommand() *command.Command {
	var conn lictor.Conn
	var from source
	var planOnly, yes, force bool
	return &command.Command{
		Name: "finish", Short: "Finish a migration from Consul",
		Long: `Run it after you have moved all services and stopped lictor import consul -mesh. It removes the copied
service instances, and gives the new cluster its own root certificate.`,
		Usual:   []string{"from", "from-token-file", "from-ca-file", "plan"},
		Details: finishDetails,
		Flags: func(fs *flag.FlagSet) {
			conn.Register(fs)
			from.register(fs)
			fs.Lookup("from").Usage = "The `URL` of an agent or server of the old cluster, to check which instances still run there"
			fs.BoolVar(&planOnly, "plan", false,
				"Only check the old instances and show what would change. Exit with 1 if the command would refuse")
			fs.BoolVar(&yes, "yes", false, "Do not ask for confirmation")
			fs.BoolVar(&force, "force", false,
				"Finish even if old instances can still get calls, or cannot be checked. Calls to them then fail")
		},
		Run: func(ctx context.Context, env *command.Env, args []string) error {
			if len(args) > 0 {
				return command.UsageErrorf("unexpected argument %q", args[0])
			}
			to, err := openNew(env, &conn)
			if err != nil {
				return err
			}
			s, err := to.settings(ctx)
			if err != nil {
				return err
			}
			if !s.lictor {
				return errors.New("the target cluster does not run Lictor: check -http-addr and CONSUL_HTTP_ADDR")
			}
			if err := checkDrained(ctx, env, from, to, s); err != nil && !force {
				return fmt.Errorf("nothing was changed: %w\nTo finish anyway, and let calls between the clusters fail, add -force", err)
			} else if err != nil {
				command.Fprintf(env.Out, "Ignored because of -force: %v\n", err)
			}
			command.Fprintf(env.Out, "- remove the service instances mirrored from the old cluster\n~ rotate the root of the mesh CA\n")
			if planOnly {
				return nil
			}
			if !yes && !confirmed(env) {
				return errors.New("nothing was changed")
			}
			if err := finish(ctx, to, s); err != nil {
				return err
			}
			command.Fprintf(env.Out, "The new cluster now signs certificates with its own root.\n")
			return nil
		},
	}
}

// remaining counts the old instances that may get calls, by service. Consul's proxies do not report calls, so only a
// critical check or a deregistration shows that an instance gets none.
type remaining struct {
	healthy, unknown map[ref]int
	external         map[ref]int // outside the mesh, so calls to them need neither the mirror nor the shared root
}

// count adds the instance of a health entry.
func (r remaining) count(scope tenancy.Scope, entry fields) {
	service := entry.object("Service")
	name, inMesh := ref{kindService, scope, service.text("Service")}, service.text("Kind") != "" || service.object("Connect")["Native"] == true
	switch external := onExternalNode(entry); {
	case worstStatus(entry) == api.HealthCritical:
	case external && inMesh, !external && !strings.HasPrefix(service.text("ID"), mirrorPrefix):
		r.healthy[name]++
	case external:
		r.external[name]++
	}
}

// checkDrained returns an error unless it is known that no instance of the old cluster gets calls.
func checkDrained(ctx context.Context, env *command.Env, from source, to *cluster, s settings) error {
	r := remaining{map[ref]int{}, map[ref]int{}, map[ref]int{}}
	var err error
	if from.address == "" {
		err = cmp.Or(r.countCopies(ctx, to, s), r.countImported(ctx, to, s))
	} else {
		err = r.countInstances(ctx, from, to, s.roots.TrustDomain)
	}
	if err != nil {
		return fmt.Errorf("cannot check the instances of the old cluster: %w", err)
	}
	var reasons []string
	if len(r.healthy) > 0 {
		reasons = append(reasons, "these services have healthy instances in the old cluster, which get calls:"+listServices(r.healthy)+
			"\nKeep lictor import consul -mesh running, and deploy them to the new cluster. "+
			"Their old instances are needed until the new ones are healthy.")
	}
	if len(r.unknown) > 0 {
		reasons = append(reasons, "these services had instances in the old cluster, and no running mirror reports their health:"+
			listServices(r.unknown)+"\nRun lictor import consul -mesh again, or add -from to check the old cluster itself.")
	}
	if len(reasons) > 0 {
		return errors.New(strings.Join(reasons, "\nAlso, "))
	}
	if len(r.external) > 0 {
		command.Fprintf(env.Out, "These instances of external nodes are outside the mesh, and still get calls. "+
			"Register them and update their health in the new cluster from now on:%s\n", command.Lines(listServices(r.external)))
	}
	if from.address == "" {
		command.Fprintf(env.Out, "This cluster sends no calls to mirrored instances. The old cluster itself was not checked: -from does that.\n"+
			"Its ingress, API and mesh gateways have no copies here. If any still run, their calls will fail.\n")
	} else {
		command.Fprintf(env.Out, "The old cluster has no healthy instances.\n")
	}
	return nil
}

func listServices(counts map[ref]int) string {
	var lines []string
	for service, n := range counts {
		lines = append(lines, fmt.Sprintf("\n  %s: %d", &object{ref: service}, n))
	}
	if slices.Sort(lines); len(lines) > shownServices {
		lines = append(lines[:shownServices], "\n  and "+plural.Count(len(lines)-shownServices, "more service"))
	}
	return strings.Join(lines, "")
}

// countInstances reads the catalog of the old cluster.
func (r remaining) countInstances(ctx context.Context, from source, to *cluster, trustDomain string) error {
	old, err := from.open()
	if err != nil {
		return err
	}
	old.target = to
	s, err := old.settings(ctx)
	if err != nil {
		return err
	}
	if s.roots.TrustDomain != trustDomain {
		return fmt.Errorf("-from is not the cluster that was mirrored: its trust domain is %q, not %q", s.roots.TrustDomain, trustDomain)
	}
	if s.acls {
		if err := cmp.Or(old.checkRoute(ctx, "catalog/services"), old.checkRoute(ctx, "health/service/consul")); err != nil {
			return err
		}
	}
	c := newCatalog(old)
	err = c.eachScope(ctx, s, func(scope tenancy.Scope) error {
		entries, unread, err := c.instances(ctx, scope)
		for _, entry := range entries {
			r.count(scope, entry)
		}
		return cmp.Or(err, cmp.Or(slices.Collect(maps.Values(unread))...))
	})
	if err != nil {
		return err
	}
	return checkDistinct(ctx, old, to)
}

// countImported reads the instances of external nodes in the new cluster. Only the record shows which came from the old one.
func (r remaining) countImported(ctx context.Context, to *cluster, s settings) error {
	record, err := (&journal{source: s.roots.TrustDomain}).load(ctx, to)
	if err != nil {
		return err
	}
	c := newCatalog(to)
	return c.eachScope(ctx, s, func(scope tenancy.Scope) error {
		entries, unread, err := c.instances(ctx, scope)
		for _, entry := range entries {
			id := entry.object("Node").text("Node") + "\x00" + entry.object("Service").text("ID")
			if row, imported := record.rows[ref{kindService, scope, id}.key()]; imported && !row.Shared && onExternalNode(entry) {
				r.count(scope, entry)
			}
		}
		maps.DeleteFunc(unread, func(_ string, err error) bool { return errors.Is(err, errNoInstances) })
		return cmp.Or(err, cmp.Or(slices.Collect(maps.Values(unread))...))
	})
}

// countCopies reads the checks of the mirrored instances in all partitions, since all of them get the new root.
func (r remaining) countCopies(ctx context.Context, to *cluster, s settings) error {
	c := newCatalog(to)
	return c.eachScope(ctx, s, func(scope tenancy.Scope) error {
		checks, err := c.elements(ctx, "health/state/any", scope, func(check fields) bool { return check.text("CheckID") != "" })
		if err != nil {
			return err
		}
		if scope.Partition == s.partition { // the catalog lags behind the agent, by minutes for the output of a check
			var local map[string]fields
			if err := to.get(ctx, "agent/checks", scope, &local); err != nil {
				return err
			}
			if local != nil {
				checks = slices.DeleteFunc(checks, func(check fields) bool { return tenancy.SameName(check.text("Node"), s.node) })
			}
			checks = slices.AppendSeq(checks, maps.Values(local))
		}
		for _, check := range checks {
			service, output := ref{kindService, scope, check.text("ServiceName")}, check.text("Output")
			switch {
			case !strings.HasPrefix(check.text("ServiceID"), mirrorPrefix):
			case check.text("Status") != api.HealthCritical:
				r.healthy[service]++
			case output != mirroredOutput && !strings.HasSuffix(output, drainedOutput):
				r.unknown[service]++
			}
		}
		return nil
	})
}

// eachScope calls visit for each namespace of each partition.
func (c *catalog) eachScope(ctx context.Context, s settings, visit func(tenancy.Scope) error) error {
	names := func(path, partition string) ([]string, error) {
		all, err := c.tenancyNames(ctx, path, partition)
		if !s.lictor && unsupported(err) {
			return []string{tenancy.DefaultName}, nil
		}
		return all, err
	}
	partitions, err := names("partitions", tenancy.DefaultName)
	if err != nil {
		return err
	}
	for _, partition := range partitions {
		namespaces, err := names("namespaces", partition)
		if err != nil {
			return err
		}
		for _, namespace := range namespaces {
			if err := visit(scopeOf(partition, namespace)); err != nil {
				return err
			}
		}
	}
	return nil
}

// finish removes the mirrored instances from the new cluster's agent, and rotates to a root that the old cluster lacks.
func finish(ctx context.Context, to *cluster, s settings) error {
	c := newCatalog(to)
	err := c.eachScope(ctx, s, func(scope tenancy.Scope) error {
		if scope.Namespace == tenancy.DefaultName {
			err := to.do(ctx, request{method: http.MethodDelete, path: statusPath, scope: scope}, nil)
			if err != nil {
				return err
			}
		}
		if scope.Partition != s.partition {
			return nil
		}
		copies, err := c.copies(ctx, scope)
		if err != nil {
			return err
		}
		return c.deregister(ctx, scope, slices.Collect(maps.Keys(copies)))
	})
	if err != nil {
		return err
	}
	config, _, err := to.withNewRoot(ctx)
	if err != nil {
		return err
	}
	return to.put(ctx, "connect/ca/configuration", tenancy.Default, config)
}

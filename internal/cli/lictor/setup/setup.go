// Package setup implements lictor setup, which prepares a cluster for ECS.
package setup

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/auth/awsiam"
	"github.com/lictor/lictor/internal/cli/awscreds"
	"github.com/lictor/lictor/internal/cli/lictor"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/plural"
	"github.com/lictor/lictor/internal/model/reason"
	"github.com/lictor/lictor/internal/model/review"
	"github.com/lictor/lictor/internal/task/aclsetup"
)

const details = `FILE is in HCL or JSON. Set only what you need:

  accounts      = ["123456789012"]    # trust task roles of these AWS accounts, by their path or tags
  region        = "eu-central-1"      # region of the secrets; also selects the AWS partition, such as GovCloud
  role_path     = "/consul-ecs/"      # trust the roles at this IAM path
  cluster       = "prod"              # also trust roles with the tag lictor.cluster=prod, at any path
  roles         = { "ARN" = ["web"] } # also trust these roles as they are, for the listed services
  client_agent_roles = ["ARN"]        # those of roles whose tasks run a client agent
  partition     = "team-a"            # put the tasks in this partition of the mesh
  namespaces    = true                # let a tag on the role select the task's namespace
  client_policy = "own-node"          # "any-node" (formerly "documents") lets a client agent write every node
  strict        = true                # a login works once and only here, and tokens expire; the default for new methods
  token_ttl     = "1h"                # lifetime of the tokens, which tasks renew
  issuers       = ["https://…"]       # token issuers, from aws iam enable-outbound-web-identity-federation
  admins        = ["ARN"]             # IAM roles for lictor login; also viewers, operators, namespace_operators
  call_as       = { "ARN" = ["developers"] } # the names under which they call services with lictor run
  server_id     = "consul.acme.com"   # the ID of these servers, which each login must name
  controllers   = [{ role = "ARN", cluster = "ARN" }] # controllers that may log in; needs server_id
  secrets {                           # store these files in Secrets Manager for the tasks
    prefix          = "my-consul"
    ca_file         = "consul-agent-ca.pem"
    gossip_key_file = "gossip.key"
  }

From these settings, the command creates auth methods, a policy, a role, binding rules, a namespace rule,
the partition and the secrets. From outside the VPC, run lictor connect first.`

// Command returns lictor setup.
func Command() *command.Command {
	var c lictor.Conn
	var planOnly, yes, destroy bool
	var terraform string
	var credentials awscreds.Options
	var accepted review.Acceptances
	var repairing repair
	return &command.Command{
		Name: "setup", Args: "[FILE]", Short: "Let ECS tasks and people log in to Lictor with their IAM roles",
		Long: `FILE says which AWS accounts and roles the Lictor servers trust. The command compares FILE with the servers'
settings, shows what would change, and asks before it writes. You can run it again at any time.`,
		Usual:   []string{"plan", "yes", "terraform"},
		Details: details,
		Flags: func(fs *flag.FlagSet) {
			c.Register(fs)
			credentials.Register(fs)
			repairing.register(fs)
			fs.Lookup("region").Usage = "Use this AWS `region` in place of the region in FILE (env: AWS_REGION)"
			fs.BoolVar(&planOnly, "plan", false,
				"Only show what would change. Exit with 2 if there are changes, or if someone has access that lictor setup has not "+
					"granted")
			fs.Func("accept",
				"Do not fail -plan on this access, which was granted in another way. Copy the `ID[:SUBJECT]` from the report of "+
					"lictor doctor -security. Can be repeated",
				accepted.Add)
			fs.BoolVar(&yes, "yes", false, "Do not ask for confirmation")
			fs.BoolVar(&destroy, "destroy", false, "Delete everything that FILE describes, except the partition")
			fs.StringVar(&terraform, "terraform", "",
				"Change nothing, and write the resources as Terraform code to this `file`. Use - for standard output")
		},
		Run: func(ctx context.Context, env *command.Env, args []string) error {
			switch {
			case repairing.enabled && (len(args) > 0 || destroy || terraform != ""):
				return command.UsageErrorf("-repair cannot be combined with FILE, -destroy or -terraform")
			case repairing.enabled:
				return repairing.run(ctx, env, &c, planOnly, yes)
			case repairing.hasOptions():
				return command.UsageErrorf("-partition, -only and -except need -repair; FILE has its own setting partition")
			}
			if len(args) != 1 {
				return command.UsageErrorf("exactly one FILE is required")
			}
			if terraform != "" && (destroy || planOnly || yes) {
				return errors.New("-terraform cannot be combined with -plan, -destroy or -yes")
			}
			file, err := ReadSetupFile(args[0])
			if err != nil {
				return err
			}
			if file.onlyLogins && (destroy || terraform != "") {
				return errors.New("accounts: required with -destroy and -terraform; to undo strict, apply strict = false")
			}
			credentials.Region = cmp.Or(credentials.Region, file.Region)
			file.regional = credentials.Region != ""
			file.Region = cmp.Or(credentials.Region, credentials.ConfiguredRegion(ctx)) // a region is required only for secrets
			file.loadAWS = credentials.Loader(env)
			if terraform != "" {
				return writeTerraform(env, terraform, file)
			}
			if !destroy {
				for _, note := range file.issuerNotes(ctx) {
					command.Fprintf(env.Err, "%s\n", note)
				}
				if err := file.showDenied(ctx, env, &c); err != nil {
					return err
				}
			}
			plan, err := file.plan(ctx, env, &c, destroy)
			if err == nil {
				err = file.showUntrusted(ctx, env, &c, destroy)
			}
			if err == nil {
				err = file.warnOfPeople(ctx, env, &c, destroy)
			}
			if err != nil {
				return err
			}
			drift := false
			if !destroy {
				drift, err = file.showDrift(ctx, env, &c, accepted)
			}
			if err != nil && planOnly {
				return err
			}
			if err != nil { // the plan may take access away, which must not wait for a review
				command.Fprintf(env.Err, "Warning: %v\n", err)
			}
			show(env, plan, drift)
			switch {
			case planOnly && (drift || len(plan) > 0):
				return lictor.ErrDrift
			case len(plan) == 0:
				return nil
			case !yes && !lictor.Confirmed(env):
				return errors.New("nothing was changed")
			}
			client, err := c.Open(env)
			if err != nil {
				return err
			}
			if err := apply(ctx, env, plan); err != nil || destroy {
				return err
			}
			return file.removeDuplicates(ctx, env, client)
		},
	}
}

func writeTerraform(env *command.Env, name string, file *SetupFile) error {
	if len(file.controllers().List) > 0 {
		return errors.New("controllers: -terraform does not write them: apply the file, or use the variable of the module control-plane")
	}
	if err := file.checkSecrets(); err != nil {
		return err
	}
	if file.Strict == nil && !file.noTasks {
		return errors.New("strict: required with -terraform, which does not read the cluster: set strict = true for new or strict auth " +
			"methods, and strict = false to keep existing ones whose tokens never expire")
	}
	if (file.isStrict() || !file.people().IsEmpty()) && file.ServerID == "" {
		return errors.New("server_id: required with -terraform, which does not read the cluster")
	}
	if file.isStrict() && !awsiam.IsGeneratedServerID(file.ServerID) {
		command.Fprintf(env.Err, "With -terraform, every task must set the server ID %q, since it does not end with .lictor.\n", file.ServerID)
	}
	if name == "-" {
		_, err := fmt.Fprint(env.Out, file.terraform())
		return err
	}
	return os.WriteFile(name, []byte(file.terraform()), 0o644)
}

// plan compares the file with the cluster and the secrets.
func (f *SetupFile) plan(ctx context.Context, env *command.Env, c *lictor.Conn, destroy bool) ([]change, error) {
	client, err := c.Open(env)
	if err != nil {
		return nil, err
	}
	var acls []aclsetup.Change
	var notes []string
	if destroy {
		acls, err = f.resources().PlanDestroy(ctx, client)
	} else {
		acls, notes, err = f.resources().PlanWithNotes(ctx, client)
	}
	for _, note := range notes {
		command.Fprintf(env.Out, "! %s\n", note)
	}
	if err == nil {
		acls, err = f.withControllers(ctx, client, acls, destroy)
	}
	if err != nil {
		return nil, err
	}
	people, err := f.planPeople(ctx, client, destroy) // last, since it may end the caller's own login
	if err != nil {
		return nil, err
	}
	acls = append(acls, people...)
	signs := map[aclsetup.Action]string{aclsetup.Create: "+", aclsetup.Update: "~", aclsetup.Delete: "-"}
	var plan []change
	for _, a := range acls {
		plan = append(plan, change{signs[a.Action], a.String(), a.Details, a.Apply})
	}
	secrets, err := f.planSecrets(ctx, destroy)
	return append(plan, secrets...), err
}

// removeDuplicates deletes binding rules that another lictor setup or a controller has created at the same time.
func (f *SetupFile) removeDuplicates(ctx context.Context, env *command.Env, client *api.Client) error {
	duplicates, err := f.resources().Duplicates(ctx, client)
	if reason.TokenUnknown(err) && f.hasPeople() { // the caller has removed its own role
		return nil
	}
	if err != nil {
		return err
	}
	return aclsetup.Apply(ctx, duplicates, func(change aclsetup.Change) { command.Fprintf(env.Out, "%s\n", change) })
}

func show(env *command.Env, plan []change, drift bool) {
	if drift {
		fmt.Fprintln(env.Out, "This access stays unless a change below removes it. Remove it yourself, or pass -accept ID:SUBJECT.")
	} else if len(plan) == 0 {
		fmt.Fprintln(env.Out, "Nothing to change.")
		return
	}
	for _, c := range plan {
		command.Fprintf(env.Out, "%s %s\n", c.sign, c.text)
		for _, line := range c.details {
			command.Fprintf(env.Out, "    %s\n", line)
		}
	}
}

func apply(ctx context.Context, env *command.Env, plan []change) error {
	for i, c := range plan {
		if err := c.apply(ctx); err != nil {
			total := plural.Count(len(plan), "change")
			return fmt.Errorf("%s: %w (applied %d of %s; run the command again to continue)", c.text, err, i, total)
		}
		command.Fprintf(env.Out, "[%d/%d] %s\n", i+1, len(plan), c.text)
	}
	return nil
}

package acl

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net/http"
	"strconv"

	"github.com/lictor/lictor/internal/cli/apiconn"
	"github.com/lictor/lictor/internal/lib/command"
)

// explanation is the response of the API: whether a token has a permission, and why.
type explanation struct {
	AccessorID                string
	Resource, Access, Segment string
	Namespace, Partition      string
	Allow                     bool
	Reason, Change            string
	Rules                     []struct {
		PolicyID, Policy                      string
		PolicyNamespace, PolicyPartition, Via string
		Rule, Grants                          string
		Line, Column                          int
		Decides                               bool
	}
}

func aclExplain() *command.Command {
	var b apiconn.Base
	var ref tokenRef
	var self bool
	var resource, access, segment string
	return &command.Command{
		Name: "explain", Short: "Check whether a token has a permission, and show the deciding rule",
		Long: "With -self, checks your own token, which needs no permission. Checking another token needs acl:read in its namespace.\n" +
			"-namespace and -partition specify where the resource is.",
		Flags: func(fs *flag.FlagSet) {
			b.Scoped(fs)
			b.FormatFlag(fs)
			fs.StringVar(&ref.accessor, "accessor-id", "", "token's `accessor` ID, a unique prefix of it, or anonymous")
			fs.BoolVar(&self, "self", false, "check the permission of the token that this command runs with")
			fs.StringVar(&resource, "resource", "", "resource `type` as in ACL rules, such as service or key (required)")
			fs.StringVar(&access, "access", "", "`access` level to check: read, list, write or write-prefix (required)")
			fs.StringVar(&segment, "segment", "", "`name` of the resource, such as a service or key; omit it for types such as acl or operator")
		},
		Run: func(ctx context.Context, env *command.Env, _ []string) error {
			switch {
			case self == (ref.accessor != ""):
				return command.UsageErrorf("Must specify either the -accessor-id parameter or -self")
			case resource == "":
				return command.UsageErrorf("Missing required '-resource' flag")
			case access == "":
				return command.UsageErrorf("Missing required '-access' flag")
			}
			client, err := b.Open(env)
			if err != nil {
				return err
			}
			if resource == "intentions" { // its name in rules
				resource = "intention"
			}
			body := map[string]string{"Resource": resource, "Access": access, "Segment": segment}
			if !self {
				if body["AccessorID"], err = ref.resolve(env, client, b.Read(ctx), missingAccessor); err != nil {
					return err
				}
			}
			var answer json.RawMessage
			if _, err := b.Raw(ctx, env, apiconn.Call{Method: http.MethodPost, Path: "/v1/acl/explain", Body: body}, &answer); err != nil {
				return command.Errorf("Error explaining the permission: %w", err)
			}
			var x explanation
			if err := json.Unmarshal(answer, &x); err != nil {
				return err
			}
			return b.Print(env.Out, answer, command.JSONIndent, func(w io.Writer) { x.write(w) })
		},
	}
}

func (x *explanation) write(w io.Writer) {
	out := command.NewBlock(w, 14)
	out.Line("AccessorID", x.AccessorID)
	permission := x.Resource + ":" + x.Access
	if x.Segment != "" {
		permission += " on " + strconv.Quote(x.Segment)
	}
	out.Line("Permission", permission)
	out.Tenancy(x.Partition, x.Namespace)
	answer := "denied"
	if x.Allow {
		answer = "allowed"
	}
	out.Line("Answer", answer)
	out.Line("Reason", x.Reason)
	out.LineIf("To change it", x.Change)
	if len(x.Rules) == 0 {
		return
	}
	fmt.Fprintln(w, "Matching rules:")
	for _, r := range x.Rules {
		effect := "this rule decides the answer"
		if !r.Decides {
			effect = "overridden by the deciding rule"
		}
		command.Fprintf(w, "   %s\n      Access:     %s (%s)\n", r.Rule, r.Grants, effect)
		from := r.Policy
		if r.PolicyID != "" {
			from += " (" + r.PolicyID + ")"
		}
		command.Fprintf(w, "      Defined by: %s, line %d, column %d of its rules\n", from, r.Line, r.Column)
		command.Fprintf(w, "      Defined in: partition %s, namespace %s\n", r.PolicyPartition, r.PolicyNamespace)
		command.Fprintf(w, "      Linked to:  %s\n", r.Via)
	}
}

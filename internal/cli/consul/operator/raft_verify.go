package operator

import (
	"context"
	"flag"
	"net/http"
	"strconv"
	"strings"

	"github.com/lictor/lictor/internal/cli/apiconn"
	"github.com/lictor/lictor/internal/cluster/statecheck"
	"github.com/lictor/lictor/internal/lib/command"
)

func operatorRaftVerify() *command.Command {
	var b apiconn.Base
	return &command.Command{
		Name: "verify", Short: "Check that all servers store the same data",
		Long: "The leader compares hashes of the servers' data at one Raft index; it also does this every minute. A server that\n" +
			"differs from the majority is repaired automatically. The exit code is 0 only if all servers were compared and match.\n\n" +
			"A server is equal to the majority, or different and then repairing. It is inherited if an upgrade has caused the\n" +
			"difference, and unknown if it is down, far behind or of a newer release. With conflict, no state has a majority.",
		Flags: func(fs *flag.FlagSet) {
			b.Server(fs)
			b.FormatFlag(fs)
		},
		Run: func(ctx context.Context, env *command.Env, _ []string) error {
			if err := b.Check(); err != nil {
				return err
			}
			var report statecheck.Report
			if _, err := b.Raw(ctx, env, apiconn.Call{Method: http.MethodPost, Path: "/v1/operator/raft/verify"}, &report); err != nil {
				return command.Errorf("Error comparing the servers' data: %w", err)
			}
			var err error
			if b.JSON() {
				err = command.PrintIndented(env, report)
			} else {
				err = writeStates(env, report)
			}
			if err == nil && !report.Equal {
				return command.ExitCode(command.ExitFailure)
			}
			return err
		},
	}
}

func writeStates(env *command.Env, report statecheck.Report) error {
	result := "All servers store the same data"
	err := command.WriteTable(env.Out, []string{"Node", "ID", "Voter", "Status", "Hash", "Details"}, report.Servers,
		func(s statecheck.Server) []string {
			details := s.Error
			if len(s.Tables) > 0 {
				details = "differs in " + strings.Join(s.Tables, ", ")
			}
			if details == "" && s.SavedState != "" {
				details = "data before the last repair: " + s.SavedState
			}
			return []string{s.Node, s.ID, strconv.FormatBool(s.Voter), string(s.Status), s.Hash[:min(len(s.Hash), 16)], details}
		})
	switch {
	case report.Has(statecheck.Conflict):
		result = "Automatic repair is not possible: the servers store different data, and no majority agrees"
	case report.Has(statecheck.Different, statecheck.Inherited, statecheck.Repairing):
		result = "A server is being repaired automatically: its data differed from that of the majority"
	case !report.Equal:
		result = "Not every server could be compared"
	}
	command.Fprintf(env.Out, "\n%s at Raft index %d.\n", result, report.Index)
	if report.Has(statecheck.Conflict) {
		command.Fprintf(env.Out, "Choose the server whose data to keep, run consul snapshot save -stale against it, and restore that file.\n")
	}
	return err
}

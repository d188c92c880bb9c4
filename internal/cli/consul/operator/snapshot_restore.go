package operator

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/lictor/lictor/internal/cli/apiconn"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/model/recovery"
)

// restore prints the report to stderr, since scripts compare the output.
func restore(ctx context.Context, env *command.Env, b *apiconn.Base, archive io.Reader) error {
	call := apiconn.Call{Method: http.MethodPut, Path: "/v1/snapshot", Body: archive, Header: http.Header{"Prefer": {recovery.PreferReport}}}
	body, err := b.Stream(ctx, env, call)
	if err != nil {
		return command.Errorf("Error restoring snapshot: %w", err)
	}
	defer body.Close()
	fmt.Fprintln(env.Out, "Restored snapshot")

	var report recovery.RestoreReport
	err = json.NewDecoder(io.LimitReader(body, apiconn.MaxResponse)).Decode(&report)
	if err != nil && !errors.Is(err, io.EOF) { // Consul's response is empty
		command.Fprintf(env.Err, "Warning: cannot read whom the snapshot admits again; the leader's log has the list: %v\n", err)
	}
	printRestoreReport(env.Err, "Warning: the snapshot may give access again. Remove what was taken away on purpose:", report)
	return nil
}

func planRestore(ctx context.Context, env *command.Env, b *apiconn.Base, archive io.Reader) error {
	var report recovery.RestoreReport
	if _, err := b.Raw(ctx, env, apiconn.Call{Method: http.MethodPut, Path: "/v1/snapshot/plan", Body: archive}, &report); err != nil {
		return command.Errorf("Error comparing snapshot, nothing was restored: %w", err)
	}
	if len(report.Admitted) == 0 {
		fmt.Fprintln(env.Out, "The snapshot would admit nobody again.")
	}
	printRestoreReport(env.Out, "A restore of the snapshot may give access again:", report)
	return nil
}

func printRestoreReport(w io.Writer, heading string, report recovery.RestoreReport) {
	for _, note := range report.Kept {
		command.Fprintf(w, "%s\n", note)
	}
	if len(report.Admitted) > 0 {
		fmt.Fprintln(w, heading)
	}
	for _, access := range report.Admitted {
		command.Fprintf(w, "  - %s\n", access)
	}
}

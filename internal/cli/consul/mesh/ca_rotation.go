package mesh

import (
	"context"
	"errors"
	"flag"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/cli/apiconn"
	"github.com/lictor/lictor/internal/cluster/meshca"
	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/model/ca"
)

const (
	rotationPath    = "/v1/connect/ca/rotation"
	rotationPoll    = time.Second
	leaderTimeout   = time.Minute      // for errors while the command waits, as during an election
	lastAckTimeout  = 10 * time.Second // for acknowledgements after the last phase
	stalledAfter    = 30 * time.Second
	shownStragglers = 10 // while the command waits
)

func connectCARotation() *command.Command {
	var b apiconn.Base
	var wait, cancel, proceed, endTrust bool
	return &command.Command{
		Name: "rotation", Short: "Show, cancel or continue a rotation of the root",
		Long: "Without flags it shows the phase, the servers, proxies, client agents and peers that are behind, and how long the " +
			"servers can sign without the provider. set-config starts a rotation.",
		Flags: func(fs *flag.FlagSet) {
			b.Server(fs)
			b.FormatFlag(fs)
			fs.BoolVar(&wait, "wait", false, "show the progress until the rotation has ended")
			fs.BoolVar(&cancel, "cancel", false, "withdraw a new root that does not sign yet; if it does, keep the trust in the old roots")
			fs.BoolVar(&proceed, "continue", false, "end the current phase without those that are behind, whose calls can then fail")
			fs.BoolVar(&endTrust, "end-trust", false, "remove all earlier roots as soon as everything has a certificate of the newest")
		},
		Run: b.RunWithClient(func(ctx context.Context, env *command.Env, client *api.Client) error {
			var actions []string
			for name, set := range map[string]bool{"cancel": cancel, "continue": proceed, "end-trust": endTrust} {
				if set {
					actions = append(actions, name)
				}
			}
			if len(actions) > 1 {
				return command.UsageErrorf("Only one of -cancel, -continue and -end-trust can be used")
			}
			r := rotation{&b, env}
			status, err := r.read(ctx)
			if err == nil && len(actions) == 1 {
				change := map[string]any{"Action": actions[0], "Phase": status.Phase}
				if _, err := client.Raw().Write(rotationPath, change, nil, b.Write(ctx)); err != nil {
					return command.Errorf("Error changing the rotation: %w", err)
				}
				status, err = r.read(ctx)
			}
			if err == nil && (endTrust || status.EndTrust) {
				defer warnOfOpenConnections(env)
			}
			if err == nil && wait {
				status, err = r.follow(ctx, status)
			}
			if err != nil {
				return err
			}
			return b.Print(env.Out, status, command.JSONIndent, func(w io.Writer) { writeRotation(w, status) })
		}),
	}
}

func warnOfOpenConnections(env *command.Env) {
	command.Fprintf(env.Err, "Warning: open connections with certificates of an old root keep working. After a theft, "+
		"redeploy all services and gateways once no old root is trusted.\n")
}

// rotation reads the progress of a rotation.
type rotation struct {
	conn *apiconn.Base
	env  *command.Env
}

func (r rotation) read(ctx context.Context) (*meshca.Status, error) {
	status := &meshca.Status{}
	if _, err := r.conn.Raw(ctx, r.env, apiconn.Call{Method: http.MethodGet, Path: rotationPath}, status); err != nil {
		return nil, command.Errorf("Error querying the rotation: %w", err)
	}
	return status, nil
}

// poll is read with retries of temporary errors.
func (r rotation) poll(ctx context.Context) (*meshca.Status, error) {
	for start := time.Now(); ; {
		status, err := r.read(ctx)
		var response api.StatusError
		permanent := errors.As(err, &response) && response.Code < http.StatusTooManyRequests
		if err == nil || permanent || time.Since(start) > leaderTimeout || !backoff.For(ctx, rotationPoll) {
			return status, err
		}
	}
}

// await follows the rotation that a new configuration has started, if any, and prints the result.
func (r rotation) await(ctx context.Context) error {
	status, err := r.poll(ctx)
	if response := (api.StatusError{}); errors.As(err, &response) && response.Code == http.StatusNotFound {
		return nil // Consul has no staged rotations
	}
	if err != nil || status.NewRootID == "" {
		return err
	}
	if status, err = r.follow(ctx, status); err == nil {
		command.Fprintf(r.env.Out, "The new root signs.\n")
		writeRotation(r.env.Out, status)
	}
	return err
}

// follow prints each change of the progress, and returns the status after the rotation. It fails if that was canceled.
func (r rotation) follow(ctx context.Context, first *meshca.Status) (status *meshca.Status, err error) {
	shown, changed, hinted := "", time.Now(), false
	for status = first; status.NewRootID != ""; {
		var text strings.Builder
		command.Fprintf(&text, "%s: %d behind\n", phaseText(status), len(status.Behind))
		writeStragglers(&text, status.Behind[:min(len(status.Behind), shownStragglers)])
		if text.String() != shown {
			shown, changed = text.String(), time.Now()
			command.Fprintf(r.env.Err, "%s", command.Lines(shown))
		} else if !hinted && time.Since(changed) > stalledAfter {
			hinted = true
			command.Fprintf(r.env.Err, "Still waiting. Run consul connect ca rotation with -continue to go on without them, or with -cancel.\n")
		}
		if !backoff.For(ctx, rotationPoll) {
			return nil, command.Errorf("Interrupted. The servers continue the rotation: see consul connect ca rotation")
		}
		if status, err = r.poll(ctx); err != nil {
			return nil, err
		}
	}
	if first.NewRootID != "" && status.ActiveRootID != first.NewRootID || first.EndTrust && len(status.OldRoots) > 0 {
		return nil, command.Errorf("The rotation was canceled, or replaced by another one")
	}
	for end := time.Now().Add(lastAckTimeout); err == nil && first.NewRootID != "" && len(status.Behind) > 0 && time.Now().Before(end); {
		backoff.For(ctx, rotationPoll)
		status, err = r.poll(ctx)
	}
	return status, err
}

func phaseText(s *meshca.Status) string {
	switch s.Phase {
	case ca.Publishing:
		return "publishing the new root of " + s.NewProvider
	case ca.Renewing:
		return "renewing certificates, before the trust in the old roots ends"
	default:
		return string(s.Phase)
	}
}

func writeRotation(w io.Writer, s *meshca.Status) {
	out := command.NewBlock(w, 14)
	out.Line("Provider", s.Provider)
	out.Line("Active root", s.ActiveRootID)
	for _, server := range s.Servers {
		text := server.Name + " has no intermediate certificate"
		if !server.Until.IsZero() {
			text = server.Name + " can sign until " + server.Until.Format(time.RFC3339)
		}
		if server.Error != "" {
			text += ": " + server.Error
		}
		out.Line("Server", text)
	}
	for _, root := range s.OldRoots {
		out.Line("Old root", root.ID+" is trusted until "+root.TrustedUntil.Format(time.RFC3339))
	}
	if len(s.OldRoots) == 0 {
		out.Line("Old root", "none is trusted")
	}
	out.Line("Rotation", phaseText(s))
	out.Line("Behind", len(s.Behind))
	writeStragglers(w, s.Behind)
}

func writeStragglers(w io.Writer, all []meshca.Straggler) {
	for _, s := range all {
		command.Fprintf(w, "  %s %s: %s\n", s.Kind, s.Name, s.Reason)
	}
}

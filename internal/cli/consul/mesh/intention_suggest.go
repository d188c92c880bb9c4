package mesh

import (
	"bytes"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net/url"
	"strconv"

	"github.com/lictor/lictor/internal/cli/apiconn"
	"github.com/lictor/lictor/internal/lib/command"
	meshintention "github.com/lictor/lictor/internal/mesh/intention"
	"github.com/lictor/lictor/internal/model/observed"
)

// suggestion is the JSON of intention.Suggestion.
type suggestion struct {
	observed.Coverage
	Entries []struct {
		Entry map[string]any
		Added []observed.Call
	}
	Skipped           []meshintention.SkippedCall
	Unused, Wildcards []meshintention.Intention
	Sockets           []observed.Sockets
}

func intentionSuggest() *command.Command {
	var b apiconn.Base
	var dir string
	var overWildcardDeny bool
	return &command.Command{
		Name: "suggest", Args: "[SERVICE]", Short: "Print the intentions that allow the observed calls",
		Long: "Prints a complete service-intentions entry for each service whose observed callers would be blocked by default deny, " +
			"or are allowed only by a wildcard. The summary goes to standard error. Nothing is changed in the cluster.",
		Flags: func(fs *flag.FlagSet) {
			b.Scoped(fs)
			b.FormatFlag(fs)
			fs.StringVar(&dir, "o", "", "write a file for each entry into this `directory`, for lictor apply")
			fs.BoolVar(&overWildcardDeny, "over-wildcard-deny", false,
				"also suggest allowing callers that a deny intention with the source '*' blocks")
		},
		Run: func(ctx context.Context, env *command.Env, args []string) error {
			var s suggestion
			raw, _, err := readObserved(ctx, env, &b, "suggest", args, url.Values{"over-wildcard-deny": {strconv.FormatBool(overWildcardDeny)}}, &s)
			if err != nil {
				return err
			}
			var text bytes.Buffer
			var scope fileScope
			if dir == "" {
				err = s.writeEntries(&text)
			} else if scope, err = readFileScope(ctx, env, &b); err == nil {
				err = s.writeFiles(&text, env.Err, dir, scope)
			}
			if err != nil {
				return command.Errorf("Error writing the entries: %w", err)
			}
			return b.Print(env.Out, raw, command.JSONIndent, func(w io.Writer) {
				s.printSummary(env.Err)
				_, _ = text.WriteTo(w)
			})
		},
	}
}

func (s *suggestion) writeEntries(w io.Writer) error {
	for _, e := range s.Entries {
		text, err := entryText(e.Entry)
		if err != nil {
			return err
		}
		fmt.Fprintf(w, "%s", text)
	}
	return nil
}

// entryText returns service-intentions as JSON, without the fields that servers set.
func entryText(entry map[string]any) ([]byte, error) {
	for _, key := range []string{"CreateIndex", "ModifyIndex", "Hash"} {
		delete(entry, key)
	}
	sources, _ := entry["Sources"].([]any)
	for _, s := range sources {
		source, _ := s.(map[string]any)
		for _, key := range []string{"Precedence", "Type", "LegacyID", "LegacyMeta", "LegacyCreateTime", "LegacyUpdateTime"} {
			delete(source, key)
		}
	}
	text, err := json.MarshalIndent(entry, "", "  ")
	return append(text, '\n'), err
}

func (s *suggestion) printSummary(w io.Writer) {
	printCoverage(w, s.Coverage, s.Sockets)
	if len(s.Entries) == 0 {
		fmt.Fprintln(w, "No new intentions are suggested for the observed calls.")
	}
	for _, e := range s.Entries {
		for _, c := range e.Added {
			note := ""
			if c.Decision == observed.Denied {
				note = "; the last call was denied"
			}
			if e.Entry["JWT"] != nil {
				note += "; the destination's service-intentions entry requires a JSON web token"
			}
			command.Fprintf(w, "Allow:   %s => %s (calls: %d%s)\n", callerOf(&c), c.Destination.String(), c.Count, note)
		}
	}
	for _, skipped := range s.Skipped {
		c, note := &skipped.Call, ""
		if c.Forecast.Lifted() && c.Forecast.Denies != observed.All {
			note = "; if enforced: " + c.Forecast.String()
		}
		command.Fprintf(w, "Skipped: %s => %s: %s%s\n", callerOf(c), c.Destination.String(), skipped.Reason, note)
	}
	for _, i := range s.Wildcards {
		command.Fprintf(w, "Replace: %s => %s also allows calls that were not observed; delete it after you have applied the entries\n",
			i.Origin().Label(i.Source().String()), i.Destination().String())
	}
	for _, i := range s.Unused {
		command.Fprintf(w, "Unused:  %s => %s\n", i.Origin().Label(i.Source().String()), i.Destination().String())
	}
}

//go:build linux && (ci || release)

package calls

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/test/support/harness"
	"github.com/lictor/lictor/test/support/installed"
	"github.com/lictor/lictor/test/support/tier"
)

const postgresPort = 5432

func TestPostgres_SameLoginsAsDirect(t *testing.T) {
	tier.In(t, "release:libraries")
	harness.Need(t, harness.PostgresClient)
	system := newSystem(t, harness.Config{Files: map[string]string{"/postgres": installed.Tool(t, "postgres")}})
	together(t, bothProxies, func(p proxy) string { return p.name }, func(t *testing.T, p proxy) {
		name, client := "db-"+p.name, "web-"+p.name
		sources := []*api.SourceIntention{{Name: client, Action: api.IntentionActionAllow}}
		system.Write(t, &api.ServiceIntentionsConfigEntry{Kind: api.ServiceIntentions, Name: name, Sources: sources})
		spec := harness.ServiceSpec{Name: name, Port: postgresPort, Command: harness.PostgresCommand, Flags: p.flags()}
		db := system.Run(t, system.Register(t, spec))
		caller := system.Run(t, system.Register(t, idleCaller(client, p, name)))
		caller.AwaitStarted(t, harness.AppContainer)

		logIn := func(host string, port int, password string) string {
			login := fmt.Sprintf("host=%s port=%d user=postgres password=%s sslmode=disable", host, port, password)
			out, _ := caller.Exec(t.Context(), harness.AppContainer, harness.PostgresClient, login, "-wAtc", "select current_user")
			if _, reason, failed := strings.Cut(out, "FATAL:"); failed { // the text before it has the address
				out = reason
			}
			return strings.TrimSpace(out)
		}
		harness.Await(t, "PostgreSQL responds through the mesh", func() error {
			if got := logIn("127.0.0.1", firstUpstream, "right"); got != "postgres" {
				if db.Reason() != "" {
					return fmt.Errorf("%w: %s", harness.ErrNever, db.Log(harness.AppContainer))
				}
				return errors.New(got)
			}
			return nil
		})

		for password, want := range map[string]string{"right": "postgres", "wrong": `password authentication failed for user "postgres"`} {
			direct, mesh := logIn(db.IPv4, postgresPort, password), logIn("127.0.0.1", firstUpstream, password)
			if direct != want || mesh != direct {
				t.Errorf("SAFETY: the %s password results in %q through the mesh and in %q directly, want %q", password, mesh, direct, want)
			}
		}
	})
}

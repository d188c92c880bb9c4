package revoke

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/lictor/lictor/internal/cli/clitest"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/model/revocation"
)

func TestCommand_Outcomes(t *testing.T) {
	const old = `{"Service":{"Name":"api","Namespace":"default","Partition":"default"},"ID":"api-1","State":"unsupported"}`
	for _, tc := range []struct {
		args, input, proxies, want string
		code                       int
		writes, unsaved            bool
	}{
		{args: "-task known", input: "yes\n", want: "All connected proxies have confirmed", writes: true},
		{args: "-task known", input: "y\n", want: "nothing was revoked", code: 1},
		{args: "-yes -plan -task known", want: "delete the token a1"},
		{args: "-yes -task other", want: "add -force", code: 1},
		{args: "-yes -force -task other", want: "Revoked", writes: true},
		{args: "-yes -task known", proxies: old, want: "proxy api-1 of api cannot enforce", code: 2, writes: true},
		{args: "-yes -task other -task known", want: "exactly one", code: 1},
		{args: "-yes -task=", want: "empty", code: 1},
		{args: "-yes -task known", want: "stop-task --region eu-west-1 --cluster Prod --task known\n", writes: true},
		{args: "-yes -service stopping", want: "add -force", code: 1},
		{args: "-plan -service gateway", want: "nothing was revoked: Revoke its tasks.\n", code: 1},
		{args: "-plan -task known", want: "you must stop it: aws ecs stop-task"},
		{args: "-yes -task known", unsaved: true, want: "--task known\nError: " + clitest.UnsavedText, code: 1, writes: true},
		{args: "-yes -task known", unsaved: true, proxies: old, want: "api-1 of api cannot enforce", code: 1, writes: true},
		{args: "-plan -service unsigned", want: "! No CA.\nThis will:\n  - refuse"},
		{args: "-yes -service unsigned", want: "add -now or -force", code: 1},
		{args: "-yes -now -service unsigned", want: "Revoked", writes: true},
		{args: "-yes -force -service unsigned", want: "Revoked", writes: true},
		{args: "-list", want: "task known"},
	} {
		var written atomic.Bool
		api := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			var opts revocation.Options
			put := r.Method == http.MethodPut
			if put && (json.NewDecoder(r.Body).Decode(&opts) != nil || opts.Force != strings.Contains(tc.args, "-force")) {
				t.Errorf("revoke %s sent %+v, want the options that were typed", tc.args, opts)
			}
			switch name := path.Base(r.URL.Path); {
			case r.URL.Path == revocation.Path:
				fmt.Fprintf(w, `{"Records":[{"Task":"known"}],"Proxies":[%s]}`, tc.proxies)
			case name == "backup":
				t.Errorf("revoke %s read the state of the bucket", tc.args)
			case name == "gateway":
				fmt.Fprint(w, `{"Kind":"mesh-gateway","Warnings":["Revoke its tasks."]}`)
			case name == "unsigned" && !put:
				fmt.Fprint(w, `{"Known":true,"Services":[{"Name":"web"}],"CannotSign":"No CA.","Warnings":["No CA."]}`)
			case name == "stopping" && put:
				w.WriteHeader(http.StatusNotFound)
			case name == "stopping":
				fmt.Fprint(w, `{"Known":true}`)
			default:
				written.Store(put)
				fmt.Fprintf(w, `{"Task":"known","TaskARN":"arn:aws:ecs:eu-west-1:1:task/Prod/known","Tokens":["a1"],"Known":%t}`, name == "known")
			}
		})
		server := httptest.NewServer(&clitest.FailingBucket{API: api, Saved: func(*http.Request) bool { return !tc.unsaved }})
		var out strings.Builder
		env := &command.Env{In: strings.NewReader(tc.input), Out: &out, Err: &out, Getenv: func(string) string { return "" }}
		root := &command.Command{Name: "lictor", Sub: []*command.Command{Command()}}
		code := command.Run(t.Context(), env, root, strings.Fields("revoke -http-addr "+server.URL+" "+tc.args))
		server.Close()
		if code != tc.code || written.Load() != tc.writes || !strings.Contains(out.String(), tc.want) {
			t.Errorf("revoke %s = %d, written %t, %q, want %d, %t, %q", tc.args, code, written.Load(), &out, tc.code, tc.writes, tc.want)
		}
	}
}

package e2e

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"regexp"
	"strconv"
	"strings"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/lictor/lictor/internal/dev/freeport"
)

// scriptState is the state of one script.
type scriptState struct {
	aws     *localAWS
	server  *server
	files   *serverFiles
	secrets []string // secrets that no output may contain
	held    net.Conn // connection of the hold command
}

type scriptStateKey struct{}

func scriptStateOf(ts *testscript.TestScript) *scriptState {
	return ts.Value(scriptStateKey{}).(*scriptState)
}

// refuseNegation fails a script with "!" before a command without support for "!".
func refuseNegation(ts *testscript.TestScript, neg bool) {
	if neg {
		ts.Fatalf("this command cannot be negated")
	}
}

// cmdServer starts a server with the script's data directory: server [config-file...]. It sets the environment
// variables for addresses and the management token, and waits until the server responds.
func cmdServer(ts *testscript.TestScript, neg bool, args []string) {
	refuseNegation(ts, neg)
	s := scriptStateOf(ts)
	if s.files == nil {
		files, err := newServerFiles(ts.MkAbs("server"))
		ts.Check(err)
		s.files = files
	}
	for i := range args {
		args[i] = ts.MkAbs(args[i])
	}
	var env []string
	if s.aws != nil {
		env = s.aws.environ()
	}
	srv, err := startServer(s.files, env, args...)
	ts.Check(err)
	s.server = srv
	ts.Defer(srv.Kill)
	ts.Setenv("CONSUL_HTTP_ADDR", s.files.http)
	ts.Setenv("HTTPS_ADDR", "https://"+s.files.https)
	ts.Setenv("CA_FILE", s.files.ca)
	ts.Setenv("CONSUL_HTTP_TOKEN", s.files.management)
}

// cmdAgent is like server, with the script's own arguments for consul agent: agent ARG...
func cmdAgent(ts *testscript.TestScript, neg bool, args []string) {
	refuseNegation(ts, neg)
	srv, err := startAgent(ts.MkAbs("."), nil, args...)
	ts.Check(err)
	scriptStateOf(ts).server = srv
	ts.Defer(srv.Kill)
}

// cmdFreePorts sets variables to free ports: freeports NAME...
func cmdFreePorts(ts *testscript.TestScript, neg bool, args []string) {
	refuseNegation(ts, neg)
	ports, err := freeport.Take(len(args))
	ts.Check(err)
	for i, name := range args {
		ts.Setenv(name, strconv.Itoa(ports[i]))
	}
}

// cmdCapture sets a variable to the group of a pattern in the last command's output: capture NAME stdout|stderr
// PATTERN.
func cmdCapture(ts *testscript.TestScript, neg bool, args []string) {
	refuseNegation(ts, neg)
	if len(args) != 3 {
		ts.Fatalf("usage: capture NAME stdout|stderr PATTERN")
	}
	pattern, err := regexp.Compile("(?m)" + args[2])
	ts.Check(err)
	found := pattern.FindStringSubmatch(ts.ReadFile(args[1]))
	if len(found) != 2 {
		ts.Fatalf("no match for %q with one group", args[2])
	}
	ts.Setenv(args[0], found[1])
}

// cmdSignal sends a signal to the server: signal TERM|INT|KILL|HUP [exit-code]. Except after HUP it waits for the end
// of the process, and compares the exit code if there is one.
func cmdSignal(ts *testscript.TestScript, neg bool, args []string) {
	refuseNegation(ts, neg)
	if len(args) == 0 {
		ts.Fatalf("usage: signal NAME [code]")
	}
	code, err := scriptStateOf(ts).server.signal(args[0])
	ts.Check(err)
	if len(args) == 2 && strconv.Itoa(code) != args[1] {
		ts.Fatalf("exit code %d, want %s", code, args[1])
	}
}

// cmdServerLog waits until the server has logged a text, also before its end. A final "$" matches the end of a line.
func cmdServerLog(ts *testscript.TestScript, neg bool, args []string) {
	refuseNegation(ts, neg)
	text := strings.Join(args, " ")
	if start, ends := strings.CutSuffix(text, "$"); ends {
		text = start + "\n"
	}
	ts.Check(scriptStateOf(ts).server.Await(text, 1))
}

// cmdLoginTokens checks the number of stored login tokens: logintokens N.
func cmdLoginTokens(ts *testscript.TestScript, neg bool, args []string) {
	refuseNegation(ts, neg)
	tokens, err := scriptStateOf(ts).files.loginTokens()
	ts.Check(err)
	if len(args) != 1 || args[0] != strconv.Itoa(len(tokens)) {
		ts.Fatalf("%d tokens from logins are stored, want %v", len(tokens), args)
	}
}

// loginTokens returns the secrets of the stored login tokens by accessor.
func (f *serverFiles) loginTokens() (map[string]string, error) {
	body, err := f.get("/v1/acl/tokens?ns=*")
	if err != nil {
		return nil, err
	}
	var rows []struct{ AccessorID, SecretID, AuthMethod string }
	if err := json.Unmarshal(body, &rows); err != nil {
		return nil, err
	}
	found := map[string]string{}
	for _, row := range rows {
		if row.AuthMethod != "" {
			found[row.AccessorID] = row.SecretID
		}
	}
	return found, nil
}

// cmdMode checks a file's permission bits: mode FILE 0600.
func cmdMode(ts *testscript.TestScript, neg bool, args []string) {
	refuseNegation(ts, neg)
	info, err := os.Stat(ts.MkAbs(args[0]))
	ts.Check(err)
	if got := fmt.Sprintf("0%o", info.Mode().Perm()); got != args[1] {
		ts.Fatalf("%s has mode %s, want %s", args[0], got, args[1])
	}
}

// cmdTask starts an ECS task with a role, and runs the script's commands with its environment: task consul-ecs/web.
func cmdTask(ts *testscript.TestScript, neg bool, args []string) {
	refuseNegation(ts, neg)
	task, err := scriptStateOf(ts).aws.startTask(args[0])
	ts.Check(err)
	ts.Check(scriptStateOf(ts).hideCredentials(task.CredentialsURI))
	ts.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", task.CredentialsURI)
	ts.Setenv("ECS_CONTAINER_METADATA_URI_V4", task.MetadataURI)
	ts.Setenv("TASK_ID", task.ID)
	cluster, _, _ := strings.Cut(task.ARN, ":task/")
	ts.Setenv("CLUSTER_ARN", cluster+":cluster/e2e")
}

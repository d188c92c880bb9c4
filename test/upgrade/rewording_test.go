//go:build ci || release

package upgrade

import (
	"cmp"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/hashicorp/consul/api"
	"github.com/hashicorp/consul/proto-public/pbacl"
	"github.com/hashicorp/consul/proto-public/pbdataplane"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"

	"github.com/lictor/lictor/internal/dev/agentproc"
	"github.com/lictor/lictor/internal/dev/freeport"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/reason"
	"github.com/lictor/lictor/test/support/cluster"
	"github.com/lictor/lictor/test/support/ecstask"
	"github.com/lictor/lictor/test/support/tier"
)

// unverifiedAccessor is in the denial of a token that a client agent cannot verify.
const unverifiedAccessor = "primary-dc-down"

// TestRewording stands for a later release that has changed the text of every error. Servers and client agents are copies of this
// commit's binary in which the letters of those texts are shifted, by different amounts; proxies and tasks are unchanged. Unlike a
// proxy between the processes, that also covers the server port.
func TestRewording(t *testing.T) {
	tier.In(t, "ci:upgrade")
	t.Parallel()
	texts := errorTexts(t)
	server, clientAgent := reword(t, texts, 13), reword(t, texts, 7)
	aws := startAWS(t)
	t.Run("agents", func(t *testing.T) {
		t.Parallel()
		c := startPair(t, server, clientAgent)
		err := client{addr: c.Clients[0].HTTP, token: unknownID}.put("kv/x", "x")
		if want := shiftLetters(acl.ErrNotFound.Error(), 13); err == nil || !strings.HasSuffix(err.Error(), want) {
			t.Fatalf("the error for an unknown token is %v, want the text %q", err, want)
		}
		checkGRPCReasons(t, c.Servers[0].GRPC)
		checkDeletedServiceToken(t, c)
		checkReasons(t, c)
	})
	t.Run("proxies", func(t *testing.T) {
		t.Parallel()
		checkRevocation(t, startPair(t, server, clientAgent))
	})
	t.Run("tasks", func(t *testing.T) {
		t.Parallel()
		checkTaskRecovery(t, newTaskSite(t, aws, server))
	})
}

// errorTexts returns the string literals in the calls that make errors, the longest first.
func errorTexts(t *testing.T) []string {
	t.Helper()
	const shortest = 12 // shorter ones also occur in what is no error
	texts := []string{unverifiedAccessor}
	collect := func(n ast.Node) bool {
		if literal, ok := n.(*ast.BasicLit); ok && literal.Kind == token.STRING {
			if text, _ := strconv.Unquote(literal.Value); len(text) >= shortest && strings.Contains(text, " ") {
				texts = append(texts, text)
			}
		}
		return true
	}
	must(t, filepath.WalkDir("../../internal", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		for n := range ast.Preorder(file) {
			if call, ok := n.(*ast.CallExpr); ok {
				if slices.Contains([]string{"errs.New", "errs.Errorf", "errors.New", "fmt.Errorf"}, types.ExprString(call.Fun)) {
					ast.Inspect(call, collect)
				}
			}
		}
		return nil
	}))
	slices.SortStableFunc(texts, func(a, b string) int { return cmp.Compare(len(b), len(a)) })
	return texts
}

// reword returns the path of a copy of the current binary with shifted texts. They keep their length, and so their addresses.
func reword(t *testing.T, texts []string, shift byte) string {
	t.Helper()
	var pairs []string
	for _, text := range texts {
		pairs = append(pairs, text, shiftLetters(text, shift))
	}
	program, err := os.ReadFile(currentBinary())
	must(t, err)
	path := filepath.Join(t.TempDir(), "consul")
	program = []byte(strings.NewReplacer(pairs...).Replace(string(program)))

	// A process that another test forks meanwhile would keep the file open for writing, and so prevent its execution.
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	must(t, os.WriteFile(path, program, 0o700)) //nolint:gosec // a program
	return path
}

var verbOrLetter = regexp.MustCompile(`%[-+#.*\d\[\]]*[a-zA-Z%]|[a-z]`)

// shiftLetters shifts the lower-case letters of a format string in the alphabet.
func shiftLetters(format string, shift byte) string {
	return verbOrLetter.ReplaceAllStringFunc(format, func(match string) string {
		if len(match) > 1 {
			return match
		}
		return string('a' + rune((match[0]-'a'+shift)%26))
	})
}

// checkGRPCReasons calls a method that the server serves itself, and one that it passes to an HTTP route.
func checkGRPCReasons(t *testing.T, addr string) {
	t.Helper()
	conn, err := grpc.NewClient(addr, grpc.WithTransportCredentials(insecure.NewCredentials()))
	must(t, err)
	defer conn.Close()
	ctx := metadata.AppendToOutgoingContext(t.Context(), "x-consul-token", unknownID)
	dataplane := pbdataplane.NewDataplaneServiceClient(conn)
	_, err = dataplane.GetSupportedDataplaneFeatures(ctx, &pbdataplane.GetSupportedDataplaneFeaturesRequest{})
	must(t, hasReason(err, reason.TokenNotFound))
	_, err = pbacl.NewACLServiceClient(conn).Login(t.Context(), &pbacl.LoginRequest{AuthMethod: "missing", BearerToken: "x"})
	must(t, hasReason(err, reason.ACLObjectNotFound))
}

// checkDeletedServiceToken checks that a client agent removes a service with its own token if that of the service is deleted.
func checkDeletedServiceToken(t *testing.T, c *cluster.Cluster) {
	t.Helper()
	admin := clientOf(c.Clients[0])
	owner, accessor := admin.newToken(t, `{"ServiceIdentities": [{"ServiceName": "cart"}]}`)
	must(t, owner.put("agent/service/register", `{"Name": "cart"}`))
	await(t, "register a service", func() error { return admin.count("catalog/service/cart", 1) })
	must(t, admin.call(http.MethodDelete, "acl/token/"+accessor, "", new(bool)))
	must(t, admin.put("agent/service/deregister/cart", ""))
	await(t, "deregister a service", func() error { return admin.count("catalog/service/cart", 0) })
}

// checkRevocation runs three built-in proxies that call one service. Two are revoked: the token of one is deleted, and the other loses
// its permission for a service whose name is also that of unverified tokens. The third keeps working while its token is lost, and
// while its agent cannot verify it.
func checkRevocation(t *testing.T, c *cluster.Cluster) {
	t.Helper()
	admin := clientOf(c.Clients[0])
	app := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(app.Close)
	ports, err := freeport.Take(4)
	must(t, err)
	must(t, admin.put("connect/intentions/exact?source=*&destination=api", `{"Action": "allow"}`))
	registerProxy(t, admin, "api", "api", ports[0], "[]")
	startProxy(t, currentBinary(), "connect", "proxy", "-http-addr", admin.addr, "-token", admin.token,
		"-service", "api", "-service-addr", app.Listener.Addr().String(), "-listen", fmt.Sprint("127.0.0.1:", ports[0]))
	snapshot, err := admin.do(http.MethodGet, "snapshot", "")
	must(t, err)

	kept := startCaller(t, admin, "web", ports[1])
	deleted, denied := startCaller(t, admin, "cart", ports[2]), startCaller(t, admin, unverifiedAccessor, ports[3])
	must(t, admin.call(http.MethodDelete, "acl/token/"+deleted.accessor, "", new(bool)))
	must(t, admin.put("acl/token/"+denied.accessor, `{"ServiceIdentities": [{"ServiceName": "other"}]}`))
	for _, p := range []caller{deleted, denied} {
		await(t, "SAFETY: the revocation of "+p.service, func() error {
			if p.call() == nil {
				return errors.New("its calls still succeed")
			}
			return nil
		})
	}

	keepsWorking := func(text string) {
		t.Helper()
		must(t, kept.Await(shiftLetters(text, 7), 1)) // the proxy logs an error after it has handled it
		if err := kept.call(); err != nil {
			t.Errorf("SAFETY: a call fails after %q: %v", text, err)
		}
	}
	must(t, admin.put("snapshot", string(snapshot)))
	keepsWorking("servers came back without this token")
	c.Servers[0].Kill()
	keepsWorking("cannot verify the token now, because no server can confirm it")
}

// caller is a built-in proxy with the upstream api.
type caller struct {
	*agentproc.Process
	service, accessor, upstream string
}

// startCaller starts the proxy of a service with a new token, and waits for a successful call.
func startCaller(t *testing.T, admin client, service string, port int) caller {
	t.Helper()
	owner, accessor := admin.newToken(t, fmt.Sprintf(`{"ServiceIdentities": [{"ServiceName": %q}]}`, service))
	cmd := exec.Command(currentBinary(), "connect", "proxy", "-http-addr", owner.addr, "-token", owner.token,
		"-service", service, "-upstream", fmt.Sprint("api:", port))
	p := caller{&agentproc.Process{Cmd: cmd}, service, accessor, net.JoinHostPort("127.0.0.1", strconv.Itoa(port))}
	must(t, p.Start())
	t.Cleanup(func() {
		if p.Kill(); t.Failed() {
			t.Logf("the proxy of %s printed:\n%s", service, p.Log())
		}
	})
	await(t, "a call of "+service, p.call)
	return p
}

func (p caller) call() error {
	response, err := httpClient.Get("http://" + p.upstream)
	if err != nil {
		return err
	}
	return response.Body.Close()
}

// checkTaskRecovery checks that a task retries its login while a namespace is missing, replaces a deleted token, and stops cleanly.
func checkTaskRecovery(t *testing.T, s *taskSite) {
	t.Helper()
	method, _, err := s.client.ACL().AuthMethodRead(ecstask.Method, nil)
	must(t, err)
	setRules := func(rules ...*api.ACLAuthMethodNamespaceRule) {
		method.NamespaceRules = rules
		_, _, err := s.client.ACL().AuthMethodUpdate(method, nil)
		must(t, err)
	}
	setRules(&api.ACLAuthMethodNamespaceRule{BindNamespace: "later"})
	task, _, err := s.ecs.Run(ecstask.Service{Name: "web", Port: s.port, Upstream: "api"}, nil)
	must(t, err)
	await(t, "a retry of the login", func() error {
		if log := task.Log(ecstask.MeshInit); strings.Count(log, shiftLetters("does not exist", 13)) < 2 {
			return fmt.Errorf("mesh-init printed:\n%s", log)
		}
		return nil
	})
	setRules()
	s.awaitPassing("web", task)

	_, err = s.client.ACL().TokenDelete(s.onlyToken(task), nil)
	must(t, err)
	await(t, "a new login of the dataplane", func() error {
		if len(s.tokens(task)) == 0 {
			return fmt.Errorf("the dataplane printed:\n%s", task.Log(ecstask.Dataplane))
		}
		return nil
	})
	task.Stop("the test is over")
	s.awaitEnd(task)
	must(t, ecstask.Ended(task))
	if instances, _, err := s.client.Catalog().Service("web", "", nil); err != nil || len(instances) > 0 {
		t.Errorf("instances of the stopped task = %+v, %v, want none", instances, err)
	}
}

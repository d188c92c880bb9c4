package connect

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/http/httputil"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/ui"
	"github.com/lictor/lictor/internal/auth/awsiam"
	"github.com/lictor/lictor/internal/cli/clitest"
	"github.com/lictor/lictor/internal/cli/consul/acl"
	"github.com/lictor/lictor/internal/cli/lictor/doctor"
	"github.com/lictor/lictor/internal/cli/lictor/revoke"
	"github.com/lictor/lictor/internal/cli/lictor/setup"
	"github.com/lictor/lictor/internal/cli/logins"
	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/model/people"
	"github.com/lictor/lictor/internal/task/aclsetup"
	"github.com/lictor/lictor/test/support/localserver"
)

const (
	iam       = "arn:aws:iam::" + awslocal.DemoAccount + ":"
	ssoRole   = "AWSReservedSSO_Ops_0123456789abcdef"
	clusterID = "cluster/prod/lictor" // of the module control-plane in fakeECS
	self      = "acl token read -self"
)

// site is a real server with the web UI and a local AWS. Each IAM role has a profile with the session name alice.
type site struct {
	*testing.T
	url, port string
	client    *api.Client // with the management token
	replaced  atomic.Bool // another cluster has the address

	bucketFails atomic.Bool // only logins are acknowledged
}

type roundTrip func(*http.Request) (*http.Response, error)

func (f roundTrip) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

func newSite(t *testing.T) *site {
	s, fixture, home := &site{T: t}, awslocal.Demo(), t.TempDir()
	profiles := "[profile user]\naws_access_key_id=" + awslocal.DemoAccessKey + "\naws_secret_access_key=" + awslocal.DemoSecret + "\n" +
		"[profile expired]\nsso_start_url=http://127.0.0.1/start\nsso_region=us-west-2\nsso_account_id=1\nsso_role_name=Ops\n"
	for i, name := range []string{ssoRole, "Admins", "Team", "Guests"} {
		fixture.Accounts[0].Roles = append(fixture.Accounts[0].Roles, awslocal.Role{
			Name: name, Path: "/staff/", ID: fmt.Sprint("AROATEST00000000", i), Trust: awslocal.Trust{AWS: []string{iam + "user/operator"}},
		})
		profiles += fmt.Sprintf("[profile %s]\nsource_profile=user\nrole_session_name=alice\nrole_arn=%srole/staff/%[1]s\n", name, iam)
	}
	aws, err := awslocal.New(fixture, awslocal.Options{})
	s.must(err)
	s.must(cmp.Or(aws.Start(t.Context(), ""), os.WriteFile(filepath.Join(home, "aws"), []byte(profiles), 0o600)))
	t.Cleanup(func() { _ = aws.Close() })
	for name, value := range map[string]string{
		"AWS_ENDPOINT_URL_STS": aws.URL(), "AWS_CONFIG_FILE": filepath.Join(home, "aws"), "AWS_SHARED_CREDENTIALS_FILE": os.DevNull,
		"HOME": "", "XDG_STATE_HOME": "", "TMPDIR": home, "CONSUL_HTTP_TOKEN": "",
	} {
		t.Setenv(name, value)
	}
	server := localserver.Start(t)
	config := &api.Config{Address: server.URL(), Token: localserver.Management, TLSConfig: api.TLSConfig{CAFile: server.Files.CA}}
	s.client, err = api.NewClient(config)
	s.must(err)
	toServer := roundTrip(func(r *http.Request) (*http.Response, error) {
		if s.replaced.Load() {
			if r.Header.Get("X-Consul-Token") != "" {
				t.Errorf("%s sent the token to another cluster", r.URL.Path)
			}
			return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(`{"Proof": "00"}`))}, nil
		}
		r.URL.Scheme, r.URL.Host = "https", config.Address
		return config.HttpClient.Transport.RoundTrip(r)
	})
	mux := http.NewServeMux()
	mux.Handle("/v1/", &clitest.FailingBucket{
		API: &httputil.ReverseProxy{Rewrite: func(*httputil.ProxyRequest) {}, Transport: toServer},
		Saved: func(r *http.Request) bool {
			return !s.bucketFails.Load() || strings.HasPrefix(r.URL.Path, "/v1/acl/login")
		},
	})
	mux.Handle("/ui/", ui.New(ui.Config{Path: "/ui/", API: toServer, ACLs: true}))
	front := httptest.NewServer(mux)
	t.Cleanup(front.Close)
	t.Setenv("CONSUL_HTTP_ADDR", front.URL)
	listener, port := fakeECS(t, front.URL)
	s.must(listener.Close())
	s.url, s.port = front.URL, port
	return s
}

func (s *site) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

// run checks the exit code and the output of a command, and returns the output.
func (s *site) run(code int, want, line string, more ...string) string {
	s.Helper()
	var out, stderr bytes.Buffer
	root := &command.Command{
		Sub: append(acl.Commands(nil)[:1], Login(), Logout(), Command(), setup.Command(), doctor.Command(), revoke.Command()),
	}
	got := command.Run(s.Context(), &command.Env{Out: &out, Err: &stderr, Getenv: os.Getenv}, root, append(strings.Fields(line), more...))
	if got != code || !strings.Contains(out.String()+stderr.String(), want) {
		s.Fatalf("%s: exit code %d, %s%s\nwant %d, %q", line, got, &out, &stderr, code, want)
	}
	return strings.TrimSpace(out.String())
}

// file writes a file for lictor setup. @ stands for the beginning of a role's ARN.
func (s *site) file(lines ...string) string {
	name := filepath.Join(s.TempDir(), "setup.hcl")
	s.must(os.WriteFile(name, []byte(strings.ReplaceAll(strings.Join(lines, "\n"), "@", iam+"role/")), 0o600))
	return name
}

func (s *site) token(profile string) string {
	s.Helper()
	return s.run(0, "", "login -print-token -server-id "+clusterID+" -profile "+profile)
}

func (s *site) connect(code int, want, flags string) string {
	s.Helper()
	return s.run(code, want, "connect -port "+s.port+" "+flags+" sh -c", "echo $CONSUL_HTTP_TOKEN")
}

const (
	admins    = `admins = ["arn:aws:sts::` + awslocal.DemoAccount + `:assumed-role/Admins/pasted"]`
	operators = `operators = ["@aws-reserved/sso.amazonaws.com/eu-west-1/AWSReservedSSO_Ops_*"]`
	login     = "login -server-id " + clusterID + " -profile "
)

func TestLogin_People(t *testing.T) {
	s := newSite(t)
	s.run(1, "has no logins for people", login+"Admins")
	s.connect(0, "Using the management token", "")
	s.connect(1, "has no logins for people", "-cluster new")
	s.run(1, "server_id is required", "setup -yes -token "+localserver.Management, s.file(admins))
	first := s.file(admins, operators, `server_id = "`+clusterID+`"`, `viewers = ["`+iam+`user/operator", "@Admins"]`)
	s.run(0, "role/Admins may log in as admin", "setup -yes -token "+localserver.Management, first)
	s.run(0, "Nothing to change", "setup -plan -token "+localserver.Management, first)
	s.run(0, `People = { "lictor setup" = { "`+iam, "setup -terraform -", first)
	const plan = "setup -plan -token " + localserver.Management
	s.run(2, "no admin remains", plan, s.file(operators))
	s.run(2, "default/shpo does not exist", plan, s.file(admins, `namespace_operators = { "@Team" = ["shpo"] }`))
	s.checkDenials()
	s.checkToken()
	s.checkStore()
	s.checkTunnel()
	s.checkUILink()
	s.checkChanges()
}

func (s *site) checkDenials() {
	s.run(1, "role/Guests is not trusted: an admin can add it to viewers", login+"Guests")
	s.run(1, "aws sso login --profile expired", login+"expired")
	s.run(1, "does not identify one", "login -profile Admins")
	s.run(1, `the cluster's ID is not "staging"`, "login -profile Admins -server-id staging")
	s.connect(1, "is not trusted", "-cluster new -profile Guests")
	s.connect(1, `ID is not "cluster/prod/consul-server"`, "-profile Admins") // relayed by other servers, and no fallback
}

func (s *site) checkToken() {
	bearer, err := awsiam.NewBearerToken(s.Context(), awsiam.BearerInput{
		ServerIDHeaderValue: clusterID + people.HeaderSuffix, AccessKeyID: awslocal.DemoAccessKey, SecretAccessKey: awslocal.DemoSecret,
	})
	s.must(err)
	params := &api.ACLLoginParams{AuthMethod: people.Method, BearerToken: bearer.Reveal(), Meta: map[string]string{"name": "bob"}}
	token, _, err := s.client.ACL().Login(params, nil)
	s.must(err)
	if _, _, err := s.client.ACL().Login(params, nil); err == nil {
		s.Error("a replayed login succeeded")
	} else if !strings.Contains(err.Error(), "bearer token was used before") || !strings.Contains(err.Error(), "lictor login -print-token") {
		s.Errorf("replayed login = %v, want the advice for people", err)
	}
	_, err = s.client.Raw().Write("/v1/acl/token/renew", nil, nil, &api.WriteOptions{Token: token.SecretID})
	if err == nil || !strings.Contains(err.Error(), "cannot be renewed") {
		s.Errorf("renewal = %v, want a denial", err)
	}
	var got struct {
		Principal, Description string
		ExpirationTime         time.Time
	}
	_, err = s.client.Raw().Query("/v1/acl/token/"+token.AccessorID, &got, nil)
	if s.must(err); got.Principal != "operator (IAM user)" || strings.Contains(got.Description, "bob") ||
		got.ExpirationTime.Sub(token.CreateTime) != 12*time.Hour {
		s.Errorf("token = %+v, want the IAM user, no Meta, and 12 hours from %v", got, token.CreateTime)
	}
}

func (s *site) checkStore() {
	store := logins.NewStore(os.Getenv)
	s.run(0, "alice (Admins) as admin,", login+"Admins")
	previous := store.Of(clusterID)
	s.run(0, "alice ("+ssoRole+") as operator", login+ssoRole)
	s.run(1, "ACL not found", self, "-token", previous.SecretID)
	s.run(0, people.Operator, self)
	s.run(0, "global-management", self, "-token", localserver.Management)
	if info, err := os.Stat(store.File(clusterID)); err != nil || info.Mode().Perm() != 0o600 {
		s.Errorf("the token's file = %v, %v, want mode 0600", info, err)
	}
	s.run(0, "alice ("+ssoRole+")", "acl token list")
	s.run(0, "", "revoke -yes -force -now -service web")
	s.run(0, "alice ("+ssoRole+")", "revoke -list")
	s.replaced.Store(true)
	s.run(1, "is now another cluster: run lictor login", self)
	s.replaced.Store(false)
	l := store.Of(clusterID)
	other := httptest.NewServer(http.NotFoundHandler())
	defer other.Close()
	s.run(1, "log out through "+s.url, "logout -server-id "+clusterID+" -http-addr "+other.URL)
	s.run(0, loggedOut, "logout")
	s.run(1, "ACL not found", self, "-token", l.SecretID)
	s.run(0, "not logged in", "logout")
	s.Setenv("CONSUL_HTTP_TOKEN", l.SecretID)
	s.run(0, "run consul logout", "logout")
	s.Setenv("CONSUL_HTTP_TOKEN", "")
	l.ExpirationTime = time.Now()
	s.must(store.Save(l))
	s.run(1, "expired at", self)
	s.run(0, loggedOut, "logout")
}

func (s *site) checkTunnel() {
	s.run(0, "as admin", "login -cluster new -profile Admins")
	stored := logins.NewStore(os.Getenv).Of(clusterID).SecretID
	s.connect(0, stored, "-cluster new -profile Admins")
	s.Setenv("CONSUL_HTTP_TOKEN", stored)
	s.connect(0, stored, "-cluster new -profile Guests")
	s.Setenv(logins.ConnectedVariable, hashOf(stored))
	s.run(1, "ACL not found", self, "-token", s.connect(0, "-", "-cluster new -profile user")) // its own token, ended with it
	s.Setenv("CONSUL_HTTP_TOKEN", "")
	s.Setenv(logins.ConnectedVariable, "")
	s.run(0, loggedOut, "logout -cluster new -profile Admins")
	s.run(1, "ACL not found", self, "-token", stored)
}

func (s *site) checkUILink() {
	link, stop, err := (&tunnel{Server: &logins.Server{URL: s.url}, forwarder: &forwarder{}}).serveUILink(s.token("Admins"))
	s.must(err)
	defer stop()
	jar, _ := cookiejar.New(nil)
	for _, visit := range []struct {
		jar      http.CookieJar
		url      string
		contains string
	}{
		{nil, link + "x", "404"}, {jar, link, "alice (Admins) as admin<"}, {nil, link, "another browser"},
		{nil, s.url + "/ui/", "Token secret"}, {jar, link, "alice (Admins) as admin<"},
	} {
		res, err := (&http.Client{Jar: visit.jar}).Get(visit.url)
		s.must(err)
		page, err := io.ReadAll(res.Body)
		if s.must(cmp.Or(err, res.Body.Close())); !strings.Contains(string(page), visit.contains) {
			s.Errorf("GET %s = %s, want %q", visit.url, page, visit.contains)
		}
	}
}

// checkChanges changes the mapping with an admin's login, next to the entries of the module.
func (s *site) checkChanges() {
	module := func(viewers ...string) {
		plan, err := aclsetup.People{ServerID: clusterID, Viewers: viewers}.Plan(s.Context(), s.client)
		s.must(cmp.Or(err, aclsetup.Apply(s.Context(), plan, nil)))
	}
	module(iam + "role/Guests")
	s.Setenv("AWS_ACCESS_KEY_ID", "")
	s.Setenv("AWS_PROFILE", "Admins")
	s.run(0, "as admin", "login -server-id "+clusterID)
	if out := s.run(1, "select a task role", "doctor -all"); strings.Contains(out, "iam:GetRole") {
		s.Errorf("doctor takes the role of a person for that of a task:\n%s", out)
	}
	guest, operator, user := s.token("Guests"), s.token(ssoRole), s.token("user")
	s.run(0, "its tokens as operator are deleted", "setup -yes",
		s.file(admins, `viewers = ["@`+ssoRole+`"]`, `namespace_operators = { "@Team" = ["a", "P/b"] }`))
	s.run(1, "ACL not found", self, "-token", operator)
	s.run(1, "ACL not found", self, "-token", user)
	team, viewer := s.token("Team"), s.token(ssoRole)
	s.run(0, "operator in default/a, operator in p/b", self, "-token", team)
	last := s.file(admins, operators, `namespace_operators = { "@Team" = ["a"] }`)
	s.run(0, `delete policy "lictor-operator_p_b"`, "setup -yes", last)
	s.run(1, "ACL not found", self, "-token", team)
	s.run(0, people.Viewer, self, "-token", viewer)
	s.run(0, "create auth method", "setup -yes", s.file(`accounts = ["123456789012"]`))
	s.run(0, people.Viewer, self, "-token", guest)
	s.run(0, "role/Admins is removed", "setup -yes", s.file(`accounts = ["123456789012"]`, `admins = []`))
	s.run(1, "run lictor login", self)
	s.run(0, "", "setup -yes -token "+localserver.Management, last)
	module()
	s.run(1, "ACL not found", self, "-token", guest)
	s.run(0, "as admin", login+"Admins")
	s.run(0, `delete auth method "lictor-people"`, "setup -destroy -yes", last)
	s.run(0, "", "setup -yes -token "+localserver.Management, s.file(admins, `server_id = "a"`))
	s.run(0, `delete role "lictor-admin"`, "setup -destroy -yes -token "+localserver.Management, last)
	s.run(0, "Nothing to change", "setup -destroy -plan -token "+localserver.Management, last)
}

//go:build ci || release

package upgrade

import (
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"flag"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/txtar"

	"github.com/lictor/lictor/internal/dev/agentproc"
	"github.com/lictor/lictor/test/support/programs"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

var newRelease = flag.String("release", "", "make the archive of this commit in testdata")

// Without -release the archive is a temporary one of this commit, which has to open its own data too.
func TestNextArchive(t *testing.T) {
	tier.In(t, "ci:upgrade")
	t.Parallel()
	network := freeNetwork(t)
	binary, archive := currentBinary(), filepath.Join(t.TempDir(), "data.tar.gz")
	if *newRelease != "" {
		var err error
		binary, err = programs.Release("consul", *newRelease)
		must(t, err)
		archive = archivePath(*newRelease)
		network = archiveNetwork
		reserve(t, archiveNetwork+"254")
	}
	if t.Run("make", func(t *testing.T) { makeArchive(t, newSite(t, binary, network, ""), archive) }) {
		testArchive(t, network, archive)
	}
}

// fill starts the agents of an archive and stores its data. It returns them by name, and their requestSender.
func (s *site) fill() (map[string]agent, func(section, name string)) {
	t := s.t
	server, clientAgent, peer := s.start("server"), s.start("client"), s.start("peer")
	sts := startSTS(t)
	agents := map[string]agent{"server": server, "client": clientAgent, "peer": peer}
	send := requestSender(t, sts, agents)

	send("base", "")
	storeKeys(t, server)
	login := s.command(server, "login", "-method=ecs", "-type=aws-iam", "-aws-auto-bearer-token", "-aws-region=eu-central-1",
		"-aws-sts-endpoint="+sts, "-token-sink-file="+s.path("login-token"), "-meta=pod=x")
	login.Env = append(login.Env, "AWS_ACCESS_KEY_ID=AKIDEXAMPLE", "AWS_SECRET_ACCESS_KEY=secret")
	s.run(login)

	request := fmt.Sprintf(`{"PeerName": "east", "PeeringToken": %q, "Meta": {"account": "b"}}`, peeringToken(t, peer, "west"))
	must(t, server.call(http.MethodPost, "peering/establish", request, new(any)))
	must(t, os.WriteFile(s.path("peering-token"), []byte(peeringToken(t, peer, "unused")), 0o600))
	send("peering", "")
	for i, name := range []string{"early", "late"} {
		send("before and after a snapshot", name)
		await(t, "import from the peer", func() error { return server.count("health/service/stock?peer=east", i+1) })
		s.run(s.command(server, "snapshot", "save", s.path("all.snap")))
	}

	send("client agent", "")
	key := agentproc.NewGossipKey().Reveal()
	for _, arg := range []string{"-install=" + key, "-use=" + key, "-remove=" + archiveGossipKey} {
		s.run(s.command(server, "keyring", arg))
	}
	s.awaitSync(clientAgent, server)
	return agents, send
}

func makeArchive(t *testing.T, s *site, archive string) {
	agents, _ := s.fill()
	server, clientAgent, peer := agents["server"], agents["client"], agents["peer"]
	s.record("expected.json", server.dump(t))
	s.record("expected-peer.json", peer.dump(t))
	s.record("agent-services.json", without(clientAgent.mustGet(t, "agent/services"), "ContentHash"))
	checks := clientAgent.mustGet(t, "agent/checks").(map[string]any)
	for id, check := range checks {
		if strings.Contains(id, "sidecar") { // these checks run again
			without(check, "Output")
		}
	}
	s.record("agent-checks.json", checks)
	s.run(s.command(server, "snapshot", "save", s.path("all.snap")))
	for _, a := range []agent{clientAgent, server, peer} {
		a.Kill() // as after a power loss
	}
	must(t, run(".", "tar", "--sparse", "-czf", archive, "-C", s.dir, "."))
}

// requestSender returns a function that sends a section of requests.txtar, with a value for @NAME@.
func requestSender(t *testing.T, sts string, agents map[string]agent) func(section, name string) {
	file, err := txtar.ParseFile("testdata/requests.txtar")
	must(t, err)
	sections := map[string]string{}
	for _, f := range file.Files {
		sections[f.Name] = string(f.Data)
	}
	now := time.Now()
	pair := testkit.Certificate(t, x509.Certificate{DNSNames: []string{"shop.example"}, NotBefore: now, NotAfter: now.AddDate(20, 0, 0)}, nil)
	publicKey := pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: pair.Leaf.RawSubjectPublicKeyInfo})
	cert, key := testkit.PEM(t, pair)
	values := strings.NewReplacer(
		"@STS@", sts, "@CERT@", strconv.Quote(cert), "@KEY@", strconv.Quote(key), "@PUBLIC_KEY@", strconv.Quote(string(publicKey)))
	return func(section, name string) {
		t.Helper()
		if sections[section] == "" {
			t.Fatalf("requests.txtar has no section %q", section)
		}
		for line := range strings.Lines(values.Replace(strings.ReplaceAll(sections[section], "@NAME@", name))) {
			fields := append(strings.SplitN(strings.TrimSpace(line), " ", 4), "")
			_, err := agents[fields[0]].do(fields[1], fields[2], fields[3])
			must(t, err)
		}
	}
}

func storeKeys(t *testing.T, server agent) {
	for i := 1; i <= 130; i++ {
		must(t, server.put(fmt.Sprintf("kv/app/k%d?flags=%d", i, i), fmt.Sprintf("value %d", i)))
	}
	binary := make([]byte, 3000)
	_, _ = rand.Read(binary) // never returns an error
	must(t, server.put("kv/app/binary", string(binary)))
	var session struct{ ID string }
	request := `{"Name": "holder", "NodeChecks": [], "Behavior": "delete", "LockDelay": "15s"}`
	await(t, "create a session", func() error { return server.call(http.MethodPut, "session/create", request, &session) })
	must(t, server.put("kv/lock?acquire="+session.ID, "me"))
}

// startSTS returns the URL of an STS that accepts every request. Only the stored result of the login matters here.
func startSTS(t *testing.T) string {
	sts := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/xml")
		_, _ = io.WriteString(w, `<GetCallerIdentityResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/"><GetCallerIdentityResult>
			<Arn>arn:aws:sts::123456789012:assumed-role/web-task/task1</Arn><UserId>AROAEXAMPLEEXAMPLEAAA:task1</UserId>
			<Account>123456789012</Account></GetCallerIdentityResult></GetCallerIdentityResponse>`)
	}))
	t.Cleanup(sts.Close)
	return sts.URL
}

func peeringToken(t *testing.T, server agent, peerName string) string {
	await(t, "the server's entry in the catalog", func() error { return server.count("catalog/service/consul", 1) })
	var response struct{ PeeringToken string }
	must(t, server.call(http.MethodPost, "peering/token", fmt.Sprintf(`{"PeerName": %q}`, peerName), &response))
	return response.PeeringToken
}

func (s *site) record(file string, value any) {
	data, err := json.MarshalIndent(value, "", " ")
	must(s.t, err)
	must(s.t, os.WriteFile(s.path(file), data, 0o600))
}

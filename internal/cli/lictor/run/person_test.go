package run

import (
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/cli/logins"
	"github.com/lictor/lictor/internal/lib/command"
)

// The kernel of a frozen server accepts connections. The check of a stored login is the command's first request.
func TestRelay_FrozenServers(t *testing.T) {
	frozen, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer frozen.Close()
	address := "https://" + frozen.Addr().String()
	variables := map[string]string{"CONSUL_HTTP_ADDR": address, "XDG_STATE_HOME": t.TempDir()}
	env := &command.Env{Out: io.Discard, Err: io.Discard, Getenv: func(name string) string { return variables[name] }}
	login := &logins.Login{ServerID: "prod", Address: address, AccessorID: "a", SecretID: "s", ExpirationTime: time.Now().Add(time.Hour)}
	if err := logins.NewStore(env.Getenv).Save(login); err != nil {
		t.Fatal(err)
	}

	o := &options{service: "developers", relay: true, timeout: 100 * time.Millisecond}
	err = o.start(t.Context(), env, new(session), true)
	if want := "have not responded within -timeout"; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("start() = %v, want %q", err, want)
	}
}

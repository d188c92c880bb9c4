package operator

import (
	"context"
	"flag"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/cli/apiconn"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/textfile"
	"github.com/lictor/lictor/internal/task/stopbudget"
)

// snapshotLogin is the block login: the agent gets its ACL token from an auth method.
type snapshotLogin struct {
	AuthMethod                   string
	BearerToken, BearerTokenFile string
	Meta                         map[string]string
}

func (l *snapshotLogin) register(fs *flag.FlagSet) {
	fs.StringVar(&l.AuthMethod, "login-auth-method", "", "`name` of an auth method to get the ACL token from, instead of -token")
	fs.StringVar(&l.BearerToken, "login-bearer-token", "", "bearer `credential` to log in with, for -login-auth-method")
	fs.StringVar(&l.BearerTokenFile, "login-bearer-token-file", "", "`file` that holds the credential; it is read again for each login")
}

// check returns an error for incomplete settings.
func (l *snapshotLogin) check() error {
	switch {
	case l.AuthMethod == "" && (l.BearerToken != "" || l.BearerTokenFile != "" || len(l.Meta) > 0):
		return command.Errorf("Missing -login-auth-method")
	case l.AuthMethod != "" && (l.BearerToken == "") == (l.BearerTokenFile == ""):
		return command.Errorf("-login-auth-method needs either -login-bearer-token or -login-bearer-token-file")
	}
	return nil
}

// session is the time with one token of an auth method, or all time with the token of the command line.
type session struct {
	client *api.Client
	end    time.Time // when the agent has to log in again; zero is never
	logout func() error
}

// open returns a session. After a login, the requests of b have the new token.
func (l *snapshotLogin) open(ctx context.Context, env *command.Env, b *apiconn.Base, flags *flag.FlagSet) (*session, error) {
	client, err := b.Open(env)
	if err != nil || l.AuthMethod == "" {
		return &session{client: client, logout: func() error { return nil }}, err
	}
	bearer := l.BearerToken
	if l.BearerTokenFile != "" {
		if bearer, err = textfile.ReadToken(l.BearerTokenFile); err != nil {
			return nil, err
		}
	}
	token, _, err := client.ACL().Login(&api.ACLLoginParams{AuthMethod: l.AuthMethod, BearerToken: bearer, Meta: l.Meta}, b.Write(ctx))
	if err != nil {
		return nil, command.Errorf("Error logging in: %w", err)
	}
	for name, value := range map[string]string{"token": token.SecretID, "token-file": ""} {
		if err := flags.Set(name, value); err != nil {
			return nil, err
		}
	}
	s := &session{}
	if token.ExpirationTime != nil {
		s.end = token.ExpirationTime.Add(-token.ExpirationTime.Sub(token.CreateTime) / 5)
	}
	s.client, err = b.Open(env)
	s.logout = func() error {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopbudget.Removal)
		defer cancel()
		_, err := s.client.ACL().Logout(new(api.WriteOptions).WithContext(ctx))
		return err
	}
	return s, err
}

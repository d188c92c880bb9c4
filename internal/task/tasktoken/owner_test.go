package tasktoken

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/task/stopbudget"
)

// slowIssuer creates a token at once, and responds later. Like a server, it keeps the token of a canceled login.
type slowIssuer struct {
	random *rand.Rand
	valid  map[logging.Secret]bool
	logins int
	faulty bool
}

func (s *slowIssuer) Login(ctx context.Context) (logging.Secret, error) {
	if s.random.IntN(4) == 0 {
		return "", errs.New(errs.Denied, "not trusted")
	}
	ctx, end := stopbudget.WithGrace(ctx)
	defer end()
	s.logins++
	secret := logging.Secret(fmt.Sprint("token-", s.logins))
	s.valid[secret] = true
	backoff.For(ctx, time.Duration(s.random.IntN(5000))*time.Millisecond)
	return secret, ctx.Err()
}

func (s *slowIssuer) Logout(ctx context.Context, secret logging.Secret) error {
	if s.faulty = !s.faulty && s.valid[secret] && s.random.IntN(4) == 0; s.faulty || ctx.Err() != nil {
		return errs.New(errs.Unavailable, "no leader")
	}
	delete(s.valid, secret)
	return nil
}

// Several users replace the token at random times, and the task stops at any moment.
func TestOwner_LeavesNoToken(t *testing.T) {
	for seed := range uint64(200) {
		synctest.Test(t, func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			servers := &slowIssuer{random: rand.New(rand.NewPCG(seed, 1)), valid: map[logging.Secret]bool{}}
			o := New(servers, slog.New(slog.DiscardHandler))
			ctx, stop := context.WithTimeout(t.Context(), time.Duration(random.IntN(20_000))*time.Millisecond)
			defer stop()
			var users sync.WaitGroup
			for range 3 {
				pause := time.Duration(1+random.IntN(3000)) * time.Millisecond
				users.Go(func() {
					for backoff.For(ctx, pause) {
						old := o.Secret()
						_ = o.replace(ctx, old, old != "")
					}
				})
			}
			<-ctx.Done()
			err := o.Close(ctx, time.Minute)
			_, _ = o.Replace(t.Context(), o.Secret())
			if users.Wait(); err != nil || len(servers.valid) > 0 {
				t.Errorf("SAFETY: seed %d: Close() = %v, and %d of %d tokens are left", seed, err, len(servers.valid), servers.logins)
			}
		})
	}
}

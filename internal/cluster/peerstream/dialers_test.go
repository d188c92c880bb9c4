package peerstream

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/peering"
)

// dialAs opens a stream to c that sends heartbeats until cut is called. It returns the error if c refuses it.
func dialAs(c *cluster, hello Hello) (cut func(), err error) {
	ctx, cancel := context.WithCancel(context.Background())
	in, out, ended := make(chan []byte, 1), make(chan []byte, 1000), make(chan error, 1)
	stream := newConn(pipe{ctx: ctx, out: in}, nil)
	if err := stream.Send(&Message{Hello: &hello}); err != nil {
		c.t.Fatal(err)
	}
	first := <-in
	go func() {
		defer cancel()
		ended <- c.Accept(ctx, pipe{ctx: ctx, out: out, in: in}, first, func(*peering.Peering) {})
	}()
	go func() {
		for stream.Send(&Message{}) == nil {
			select {
			case <-time.After(peering.Heartbeat):
			case <-ctx.Done():
				return
			}
		}
	}()
	synctest.Wait()
	select {
	case err = <-ended:
	default:
	}
	return func() { cancel(); synctest.Wait() }, err
}

func TestAccept_TwoDialers(t *testing.T) {
	type dial func(admitted bool, servers ...string) (cut func())
	for name, run := range map[string]func(c *cluster, first func(), dial dial){
		"a new leader of the same cluster": func(_ *cluster, _ func(), dial dial) {
			dial(true, "b", "c")
			dial(true, "c", "d")
			dial(false, "a")
		},
		"a cluster that replaces a lost one": func(_ *cluster, first func(), dial dial) {
			first()
			dial(false, "x")
			time.Sleep(20 * time.Second)
			dial(false, "x")
			time.Sleep(10 * time.Second)
			dial(true, "x")
		},
		"a copy is faster after a change of the leader": func(c *cluster, first func(), dial dial) {
			c.stop()
			first()
			c.lead()
			dial(false, "x")
			dial(true, "a", "b")
		},
		"a copy during an outage of the first": func(c *cluster, first func(), dial dial) {
			dial(false, "x")
			time.Sleep(40 * time.Second)
			dial(false, "x")
			if status, _ := c.Status("dc1-dc2"); !status.Copy {
				c.t.Error("the copy is not reported")
			}
			c.stop()
			first()
			c.lead()
			time.Sleep(time.Hour)
			dial(false, "x")
			dial(true, "a", "b")
		},
		"a copy of a release without IDs": func(_ *cluster, first func(), dial dial) {
			first()
			old := dial(true)
			dial(false, "x")
			time.Sleep(40 * time.Second)
			dial(false, "x")
			old()
			dial(false, "x")
			dial(true)
		},
		"releases without IDs": func(_ *cluster, first func(), dial dial) {
			dial(false)
			first()
			old := dial(true)
			dial(false, "x")
			old()
			dial(true, "a")
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, "dc1")
				defer func() { c.stop() }()
				id := c.peer("dc2")
				dialWith := func(token, secret logging.Secret) dial {
					return func(admitted bool, servers ...string) func() {
						t.Helper()
						cut, err := dialAs(c, Hello{Version: 1, PeeringID: id, TokenSecret: token, Secret: secret, ServerIDs: servers})
						if admitted && err != nil || !admitted && !errors.Is(err, errSecondDialer) {
							t.Errorf("servers %v: %v, want admitted = %v", servers, err, admitted)
						}
						return cut
					}
				}
				run(c, dialWith("once", "the first long secret")(true, "a", "b"), dialWith("", "the first long secret"))

				if err := c.update(t.Context(), id, func(p *peering.Peering) { p.TokenHash = peering.HashSecret("new") }); err != nil {
					t.Fatal(err)
				}
				dialWith("new", "the second long secret")(true, "x")()
				dialWith("", "the second long secret")(true, "x")
			})
		})
	}
}

func TestRenewOnNewServers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		replaced := time.Now().Add(time.Hour)
		s := &Streams{ServerIDs: func() []string {
			if time.Now().Before(replaced) {
				return []string{"a"}
			}
			return []string{"a", "b"}
		}}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		s.renewOnNewServers(&call{ctx: ctx, cancel: cancel, servers: []string{"a"}})
		if late := time.Since(replaced); ctx.Err() == nil || late < 0 || late > peering.Heartbeat {
			t.Errorf("%v after the change: %v", late, ctx.Err())
		}
	})
}

package agent

import (
	"context"
	"net/netip"
	"time"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/v1/relayapi"
	"github.com/lictor/lictor/internal/cluster/raftnode"
	"github.com/lictor/lictor/internal/mesh/taskaddress"
)

const askLeaderTimeout = 2 * time.Second

// openRelay sets up the relay for people.
func (s *server) openRelay(a *relayapi.API, backend *operation.Backend) {
	own, _ := netip.ParseAddr(s.cfg.AdvertiseAddr) // an invalid one is no loopback address
	a.Backend, a.History = backend, &s.calls
	a.OnLoopback = own.IsLoopback()
	a.AskLeader = func(ctx context.Context, q taskaddress.Query) (result taskaddress.Result, err error) {
		ctx, cancel := context.WithTimeout(ctx, askLeaderTimeout)
		defer cancel()
		switch addr, self := s.raft.Route(); {
		case self:
			result = a.Sidecars.Find(q, backend.Time())
		case addr == "":
			err = raftnode.ErrNoLeader
		default:
			err = s.forward.Call(ctx, addr, relayapi.SidecarPath, q, &result)
		}
		return result, err
	}
}

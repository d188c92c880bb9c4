package serverlink

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/consul/proto-public/pbdataplane"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/serverchoice"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
)

const (
	featuresMethod  = pbdataplane.DataplaneService_GetSupportedDataplaneFeatures_FullMethodName
	featuresTimeout = 5 * time.Second // includes the handshake
)

// features is what a server reports about itself.
type features struct {
	listsServers    bool
	sendsHeartbeats bool
	origin          string // identifies its data, see proxycfg.OriginHeader
}

// acceptance is a token that a server has accepted, and the origin of that server's data.
type acceptance struct {
	token  logging.Secret
	origin string
}

// authenticate makes a server accept the token, with a login if necessary.
func (g *GRPC) authenticate(ctx context.Context, conn *conn) (server features, err error) {
	token := g.Token.Secret()
	if token == "" {
		if token, err = g.Token.Replace(ctx, ""); err != nil {
			return features{}, err
		}
	}

	server, err = readFeatures(ctx, conn, token)
	if errs.KindOf(err) == errs.Unauthorized {
		if token, err = g.Token.Replace(ctx, token); err != nil {
			return features{}, err
		}
		server, err = readFeatures(ctx, conn, token)
	}
	if err != nil {
		return features{}, err
	}

	accepted := acceptance{token: token, origin: server.origin}
	if wereRebuilt(g.accepted, accepted) {
		g.beginRecovery()
	}
	g.accepted = accepted
	return server, nil
}

func readFeatures(ctx context.Context, conn *conn, token logging.Secret) (features, error) {
	ctx, cancel := context.WithTimeout(ctx, featuresTimeout)
	defer cancel()

	var header metadata.MD
	call := Call{
		Method:  featuresMethod,
		Token:   token,
		Request: &pbdataplane.GetSupportedDataplaneFeaturesRequest{},
		Options: []grpc.CallOption{grpc.Header(&header)},
	}
	response := &pbdataplane.GetSupportedDataplaneFeaturesResponse{}
	if err := conn.call(ctx, call, response); err != nil {
		return features{}, err
	}

	isServerList := func(f *pbdataplane.DataplaneFeatureSupport) bool {
		return f.FeatureName == pbdataplane.DataplaneFeatures_DATAPLANE_FEATURES_WATCH_SERVERS && f.Supported
	}
	return features{
		listsServers:    slices.ContainsFunc(response.SupportedDataplaneFeatures, isServerList),
		sendsHeartbeats: len(header.Get(serverchoice.HeartbeatHeader)) > 0,
		origin:          strings.Join(header.Get(proxycfg.OriginHeader), ""),
	}, nil
}

// wereRebuilt reports whether the servers have started without their data between two sessions.
//
// Consul's servers send no origin, and their only sign is another token. A rejection of the old one is no reliable sign, since an
// HTTP request may have met it first, and replaced the token.
func wereRebuilt(before, after acceptance) bool {
	if before.origin != "" && after.origin != "" {
		return before.origin != after.origin
	}
	firstSession := before.token == ""
	return !firstSession && before.token != after.token
}

func (g *GRPC) beginRecovery() {
	g.Log.Warn("the servers do not recognize this task's token; the proxy keeps its last configuration for a limited time",
		"for", g.RecoveryTime)
	g.mu.Lock()
	g.recovered = time.Now().Add(g.RecoveryTime)
	g.mu.Unlock()
	g.Link.reportRebuilt()
}

// UntilRecovered returns how long rebuilt servers may still lack the registrations of other tasks.
func (g *GRPC) UntilRecovered() time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	return max(0, time.Until(g.recovered))
}

// AwaitRecovered waits for UntilRecovered.
func (g *GRPC) AwaitRecovered(ctx context.Context) { backoff.For(ctx, g.UntilRecovered()) }

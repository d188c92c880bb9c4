package rules

import (
	"cmp"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/api/v1/attentionapi"
	"github.com/lictor/lictor/internal/cli/lictor/doctor/facts"
	"github.com/lictor/lictor/internal/cli/lictor/doctor/inspect"
	"github.com/lictor/lictor/internal/lib/plural"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/reason"
)

// servers checks that the servers respond, have a leader, and know the token.
func servers(r report, f *facts.Facts) {
	s := &f.Servers
	for _, c := range s.CertificateFaults.Value() {
		r.aboutThe(finding.AboutServer, c.Address).add(finding.ServerCertificateRejected, values{"address": c.Address, "fault": c.Fault})
	}
	switch leader, err := s.Leader.Get(); {
	case s.URL == nil: // the check task has reported it
	case s.LostQuorum():
		r.addFinding(*s.Quorum.Value().Problem)
	case err != nil:
		r.aboutThe(finding.AboutServer, s.URL.Host).fail(err, "%s", s.URL)
	case leader == "":
		r.add(finding.LeaderMissing, values{"address": s.URL})
	default:
		r.ok("%s responds; the leader is %s", s.URL, leader)
		host := s.URL.Hostname()
		isLocal := host == "localhost" || host == "::1" || strings.HasPrefix(host, "127.")
		if s.URL.Scheme == "http" && !isLocal {
			r.about(thisMachine).add(finding.TokenSentUnencrypted, values{"address": s.URL})
		}
		ownToken(r.about(thisMachine), f)
	}
}

func ownToken(r report, f *facts.Facts) {
	token, err := f.Servers.Token.Get()
	known := r.aboutThe(finding.AboutToken, token.AccessorID)
	switch {
	case inspect.ACLsOff(err):
		r.skip(finding.SkippedAsUnneeded, "ACLs are disabled")
	case !f.Servers.HasToken && f.Own.Config == nil:
		r.add(finding.TokenNotSet, nil)
	case !f.Servers.HasToken:
		r.skip(finding.SkippedForToken, "no ACL token is set: checks that need one are skipped")
	case err != nil:
		r.fail(err, "cannot read the token")
	case token.Expiry != nil && token.Expiry.Before(f.Now):
		known.add(finding.OwnTokenExpired, values{"accessor": token.AccessorID, "time": token.Expiry.Format(time.RFC3339)})
	default:
		known.ok("token %s, %s", token.AccessorID, cmp.Or(token.Description, "no description"))
	}
}

// autopilot reports the servers' findings about themselves.
func autopilot(r report, f *facts.Facts) {
	if problem := f.Servers.Quorum.Value().Problem; problem != nil {
		result := r.ofServers(attentionapi.Servers, *problem)
		result.origin = "quorum"
		r.addResult(result)
	}
	for _, c := range concernsOfKind(r, f, f.Partitions.Home(), attentionapi.Servers) {
		concern(r, f, &c)
	}
	if r.isEmpty() {
		serverHealth(r, f)
	}
}

// serverHealth looks for evidence, since the servers also report no finding while their health is unknown.
func serverHealth(r report, f *facts.Facts) {
	switch health, err := f.Servers.Health.Get(); {
	case inspect.Denied(err):
		r.skip(finding.SkippedForToken, "cannot read server health: the token lacks operator:read")
	case err != nil:
		r.fail(err, "cannot read server health")
	case health.Healthy && health.FailureTolerance > 0:
		r.ok("%s, healthy, with a failure tolerance of %d", plural.Count(len(health.Servers), "server"), health.FailureTolerance)
	case health.Healthy && len(health.Servers) == 1: // the overview does not warn of it, since it is usual in development
		r.add(finding.OnlyOneServer, nil)
	default:
		var names []string
		for _, s := range health.Servers {
			if !s.Healthy || !s.Voter {
				names = append(names, s.Name)
			}
		}
		r.skip(finding.SkippedDuringChange, "the health of %s is not known yet, as after an election or while a server joins or leaves",
			cmp.Or(strings.Join(names, ", "), "the servers"))
	}
}

// dataplanes checks whether servers accept gRPC connections without a client certificate. Tasks without a client agent have none.
func dataplanes(r report, f *facts.Facts) {
	switch port, err := f.Servers.GRPCPort.Get(); {
	case inspect.Denied(err) && !reason.TokenUnknown(err):
		r.skip(finding.SkippedForToken, "cannot read the servers' ports: the token lacks agent:read")
	case err != nil:
		r.skipUnread(err, "cannot read the servers' ports")
	case port <= 0:
		r.ok("no port for gRPC with TLS is configured on the servers (ports.grpc_tls): nothing to check")
	case f.Own.Tunneled:
		r.skip(finding.SkippedAsUndecidable, "cannot check the servers' gRPC port %d: lictor connect forwards only their API", port)
	default:
		grpcPort(r, f, facts.Port{Host: f.Servers.URL.Hostname(), Number: port}.Address())
	}
}

func grpcPort(r report, f *facts.Facts, addr string) {
	r = r.aboutThe(finding.AboutServer, addr)
	switch demands, err := f.Servers.DemandsCertificate.Get(); {
	case err != nil && f.WithoutAgent() && f.Own.Config != nil: // a workstation may reach only the API, while tasks reach both ports
		r.fail(err, "%s", addr)
	case err != nil:
		r.skip(finding.SkippedAfterFailure, "the TLS connection to %s failed: %v", addr, err)
	case demands && f.WithoutAgent():
		r.add(finding.GRPCRequiresCertificate, values{"address": addr})
	case demands:
		r.ok("%s requires a client certificate: for tasks without a client agent, %s",
			addr, finding.GRPCRequiresCertificate.Definition().Remedy)
	default:
		r.ok("%s accepts gRPC connections from tasks without a client agent", addr)
	}
}

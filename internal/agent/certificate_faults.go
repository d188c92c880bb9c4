package agent

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/lictor/lictor/internal/api/v1/attentionapi"
	"github.com/lictor/lictor/internal/cluster/serverport"
)

// certificateProbeTime is the timeout of a probe of the servers' certificates, and how long its result is cached.
const certificateProbeTime = time.Second

// certificateProbe caches the last probe, so that unauthenticated clients cannot cause more handshakes with more requests.
type certificateProbe struct {
	running sync.Mutex // held during a probe, which other requests wait for; guards the fields below
	faults  []attentionapi.CertificateFault
	ended   time.Time
}

// certificateFaults implements attentionapi.API.CertificateFaults.
func (s *server) certificateFaults(ctx context.Context) []attentionapi.CertificateFault {
	if s.tls.AcceptsPlaintext() {
		return nil
	}
	probe := &s.certificateProbe
	probe.running.Lock()
	defer probe.running.Unlock()
	if time.Since(probe.ended) > certificateProbeTime {
		probe.faults = s.probeCertificates(context.WithoutCancel(ctx)) // other requests share the result
		probe.ended = time.Now()
	}
	return probe.faults
}

func (s *server) probeCertificates(ctx context.Context) []attentionapi.CertificateFault {
	ctx, cancel := context.WithTimeout(ctx, certificateProbeTime)
	defer cancel()
	var mu sync.Mutex
	all := []attentionapi.CertificateFault{{Address: s.advertise().String(), Fault: s.tls.CertificateFault(serverport.Server)}}
	s.eachOtherServer(func(address string) {
		fault := s.tls.ServerFault(ctx, address)
		mu.Lock()
		defer mu.Unlock()
		all = append(all, attentionapi.CertificateFault{Address: address, Fault: fault})
	})

	if len(all) == 1 && s.raft.IsLeader() {
		return nil // a single server works with any certificate
	}
	slices.SortFunc(all, func(a, b attentionapi.CertificateFault) int { return strings.Compare(a.Address, b.Address) })
	return slices.DeleteFunc(all, func(c attentionapi.CertificateFault) bool { return c.Fault == "" })
}

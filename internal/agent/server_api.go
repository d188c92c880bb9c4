package agent

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/internal/agent/localapi"
	"github.com/lictor/lictor/internal/agent/routes"
	"github.com/lictor/lictor/internal/api/grpcserver"
	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/proxyfeed"
	"github.com/lictor/lictor/internal/api/v1/aclapi"
	"github.com/lictor/lictor/internal/api/v1/caapi"
	"github.com/lictor/lictor/internal/api/v1/catalogapi"
	"github.com/lictor/lictor/internal/api/v1/configapi"
	"github.com/lictor/lictor/internal/api/v1/deploymentapi"
	"github.com/lictor/lictor/internal/api/v1/historyapi"
	"github.com/lictor/lictor/internal/api/v1/kvapi"
	"github.com/lictor/lictor/internal/api/v1/loginapi"
	"github.com/lictor/lictor/internal/api/v1/operatorapi"
	"github.com/lictor/lictor/internal/api/v1/peeringapi"
	"github.com/lictor/lictor/internal/api/v1/proxyapi"
	"github.com/lictor/lictor/internal/api/v1/revocationapi"
	"github.com/lictor/lictor/internal/api/v1/trafficapi"
	"github.com/lictor/lictor/internal/auth/awsiam"
	"github.com/lictor/lictor/internal/auth/jwt"
	"github.com/lictor/lictor/internal/auth/kubernetes"
	"github.com/lictor/lictor/internal/auth/oidc"
	"github.com/lictor/lictor/internal/cluster/autopilot"
	"github.com/lictor/lictor/internal/cluster/forward"
	"github.com/lictor/lictor/internal/cluster/leader"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/textfile"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/kv"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// serverAPI has the handlers for clients and for other agents.
type serverAPI struct{ public, peer http.Handler }

// assemble creates the operations, their APIs, and the leader's tasks.
func (s *server) assemble() (*httpserver.API, []grpcserver.Method) {
	s.forward = &forward.Forwarder{
		Client: s.peers, Leader: s.route, IsStale: s.isStale, Hold: s.cfg.RPCHold, Timeout: s.responseTimeout, Stalls: &s.stalls,
	}
	s.consistency = &operation.Consistency{
		Raft: s.raft, LeaderCommitment: s.forward.ReadIndex, CheckState: s.states.Err,
		Hold: s.cfg.RPCHold, Metrics: s.metrics, Stalls: &s.stalls,
	}
	replica := checkedRaft{s.raft, s.states}
	s.changes = &operation.Changes{CatchUp: s.consistency.CatchUp}
	resolver := &operation.Resolver{
		Store:              s.store,
		CatchUp:            s.consistency.CatchUp,
		CatchUpAfterStall:  s.consistency.CatchUpAfterStall,
		Applied:            s.raft.Applied,
		Enabled:            s.cfg.ACL.Enabled,
		DefaultPolicyAllow: s.cfg.ACL.DefaultPolicy == "allow",
		DownPolicy:         s.cfg.ACL.DownPolicy,
		Datacenter:         s.cfg.Datacenter,
		NodeName:           s.cfg.NodeName,
		Recovery:           func() logging.Secret { return s.tokens.Get(localapi.TokenRecovery) },
		Metrics:            s.metrics,
	}
	s.hasLeader = func() bool { known, _ := s.contact(); return known }
	past, delays := &historyapi.History{}, leader.NewLockDelays()
	s.peerings = s.openPeerings()
	s.store.Observe(func(index uint64, at time.Time, rows memdb.Changes) {
		s.changes.Observe(index, at, rows)
		resolver.Observe(index, at, rows)
		past.Observe(index, at, rows)
		delays.Observe(index, at, rows)
		if s.journal != nil {
			s.journal.Observe(index, at, rows)
		}
		if s.peerings != nil {
			s.peerings.Observe(index, at, rows)
		}
		if len(rows) == 0 { // a restored snapshot may not contain the local registrations
			s.local.Compare()
		}
	})
	s.othersHaveCapacity = s.requestCapacity
	s.statsCollector = &autopilot.StatsCollector{
		Self: s.nodeID, Local: replica.LogStats, Remote: s.forward.LogStats, Log: logging.Named(s.log, "server"),
	}
	s.autopilot = &leader.Autopilot{
		Peers: s.raft, Members: s.gossip.Members, Changed: s.members, StatsCollector: s.statsCollector, Initial: s.cfg.Autopilot,
		SetContactThreshold: s.raft.SetContactThreshold,
	}
	backend := &operation.Backend{
		Store:              s.store,
		Raft:               s.raft,
		Resolver:           resolver,
		WaitConsistent:     s.consistency.WaitConsistent,
		Contact:            s.contact,
		CheckState:         s.states.Err,
		CheckFormatVersion: s.autopilot.CheckFormatVersion,
		IsEmergencyToken:   func(t *acl.Token) bool { return isEmergencyToken(t, s.cfg.ACL.Tokens.InitialManagement) },
		SendPerson:         s.sendPerson,
		DefaultWait:        s.cfg.DefaultQueryTime,
		MaxWait:            s.cfg.MaxQueryTime,
	}
	admit, issuers := s.loginQueue(), &jwt.Issuers{}
	entities := &loginapi.IAMEntities{Backend: backend, Log: logging.Named(s.log, "acl")}
	verifiers := &loginapi.Verifiers{Types: []authmethod.Type{&awsiam.Type{
		STSEndpoint: awsEndpoint("STS"),
		IAMEndpoint: awsEndpoint("IAM"),
		OnCall:      s.observeAWSCall,
		AcquireSlot: admit,
		Issuers:     issuers,
		Cluster:     s.clusterID,
		Entities:    entities,
	}, &oidc.JWT{AcquireSlot: admit, Issuers: issuers}, &oidc.OIDC{AcquireSlot: admit, Issuers: issuers, Log: logging.Named(s.log, "acl")}, kubernetes.Type{AcquireSlot: admit}}}
	s.methods = &loginapi.AuthMethods{Backend: backend, Verifiers: verifiers}
	s.leader = &leader.Leader{
		Raft:              s.raft,
		Store:             s.store,
		Log:               logging.Named(s.log, "server"),
		Metrics:           s.metrics,
		Node:              s.cfg.NodeName,
		ACLs:              s.cfg.ACL.Enabled,
		InitialManagement: s.cfg.ACL.Tokens.InitialManagement,
		ControlPlane:      s.cfg.ACL.Tokens.ControlPlane != "",
		MeshCA:            s.openMeshCA(),
		Entries:           leader.NewEntries(s.cfg.BootstrapEntries),
		Autopilot:         s.autopilot,
		Renewals:          &kv.Renewals{},
		LockDelays:        delays,
		CompareStates:     s.states.Lead,
		Nodes:             &leader.Nodes{Members: s.gossip.Members, Answers: s.gossip.IsReachable, Changed: s.nodes, Datacenter: s.cfg.Datacenter},
		Began:             sync.OnceFunc(func() { close(s.initialized) }),
	}
	if s.peerings != nil {
		s.leader.Peerings = s.peerings
	} else {
		s.leader.Peerings = peeringsOff{s.newStreams()}
	}
	intentions := &configapi.Intentions{Backend: backend, DefaultPolicy: s.cfg.DefaultIntentionPolicy}
	s.openMesh(backend, intentions)
	agent := s.agent(s.stats)
	agent.Certificates = s.certificatesWith(s.roots, s.mesh.leafs.Certificates)
	agent.Peers = s.raft.Peers
	agent.Ready = s.canRead
	agent.Leader = func() string {
		addr, _ := s.raft.Leader()
		return addr
	}
	catalog := &catalogapi.Catalog{
		Backend: backend, Datacenter: s.cfg.Datacenter, Coordinates: s.gossip.Coordinates, DuplicateID: s.gossip.DuplicateOf, Metrics: s.metrics,
		RegistrationTimeout: s.opts.RegistrationTimeout,
	}
	s.mesh.proxies = &proxyfeed.Proxies{
		Backend: backend, Intentions: intentions, Datacenter: s.cfg.Datacenter, Catalog: catalog, Node: s.cfg.NodeName, Local: ownProxies{s.local},
		Stale: s.changes.Stale, Off: !s.cfg.MeshEnabled(), PeeringOff: !s.cfg.PeeringEnabled, OtherStreams: s.otherStreams,
	}
	s.mesh.openProxies(logging.Named(s.log, "proxies"))
	logged := s.logins(backend, verifiers)
	keyRules := kvapi.Rules{ListPolicy: s.cfg.ACL.EnableKeyListPolicy, CheckNames: !s.cfg.AnyKeyName}
	all := routes.All{
		Backend: backend,
		Access: aclapi.API{
			Tokens:     &aclapi.Tokens{Backend: backend},
			Policies:   &aclapi.Policies{Backend: backend},
			Roles:      &aclapi.Roles{Backend: backend},
			Templates:  &aclapi.Templates{Backend: backend},
			Partitions: &aclapi.Partitions{Backend: backend},
			Namespaces: &aclapi.Namespaces{Backend: backend},
			Authorizes: &aclapi.Authorizes{Backend: backend},
			Uses:       &aclapi.Uses{Backend: backend, Others: s.remoteUses},
			Bootstraps: s.bootstraps(backend),
		},
		Logins: loginapi.API{
			AuthMethods:  s.methods,
			BindingRules: &loginapi.BindingRules{Backend: backend, Verifiers: verifiers},
			Logins:       logged,
		},
		Keys: kvapi.API{
			KVs:      &kvapi.KVs{Backend: backend, Rules: keyRules},
			Sessions: &kvapi.Sessions{Backend: backend, Renewals: s.leader.Renewals, MinTTL: s.cfg.SessionTTLMin},
			Txns:     &kvapi.Txns{Backend: backend, ResultProposer: s.raft, Rules: keyRules, Catalog: catalog, Metrics: s.metrics},

			AllowUnprintable: s.cfg.HTTP.AllowUnprintable,
		},
		Discovery: catalogapi.API{
			Catalog: catalog, Coordinates: &catalogapi.Coordinates{Backend: backend, FromGossip: s.gossip.Coordinates}, Gossip: s.gossip,
			Names: s.names,
		},
		Mesh: configapi.API{
			Entries: &configapi.ConfigEntries{Backend: backend}, Intentions: intentions, Agent: s.mesh, Authorizes: s.mesh.authorizes,
			Observed: s.mesh.observer.Record,
		},
		CA: caapi.API{
			CARoots:      s.roots,
			CAConfigs:    &caapi.CAConfigs{Backend: backend, Rotations: s.rotations, Off: !s.cfg.MeshEnabled()},
			Agent:        s.mesh,
			AutoEncrypts: s.autoEncrypts(backend),
			Leafs:        s.mesh.signs,
		},
		Proxies:   proxyapi.API{Agent: s.mesh, Proxies: s.mesh.proxies, OtherEnvoys: s.remoteEnvoy, OtherAccess: s.remoteAccess},
		Traffic:   trafficapi.API{Graph: trafficapi.Graph{Intentions: intentions}, Calls: s.mesh.calls, Observer: s.mesh.observer},
		Node:      s.nodeAPI(agent),
		Attention: s.attention(backend, logged),
		Review:    s.review(backend),
		History:   historyapi.API{Backend: backend, History: past},
		Peerings: peeringapi.API{
			Backend: backend, Streams: s.peerings, Datacenter: s.cfg.Datacenter, Off: !s.cfg.PeeringEnabled, NoMesh: !s.cfg.MeshEnabled(),
		},
		Revocations: revocationapi.API{Backend: backend, Proxies: s.mesh.proxies, CanSign: s.rotations.CanSign, Off: !s.cfg.MeshEnabled()},
		Deployments: deploymentapi.API{
			Backend: backend, History: &s.calls, Collector: s.mesh.calls.Collector, Others: s.remoteStatuses, Audit: s.audit,
			Log: logging.Named(s.log, "server"),
		},
		Cluster: operatorapi.API{
			RaftServers:   &operatorapi.RaftServers{Backend: backend, Peers: s.raft, Members: s.servers, StatsCollector: s.statsCollector},
			Autopilots:    &operatorapi.Autopilots{Backend: backend, Initial: s.cfg.Autopilot, AutopilotState: s.autopilot.State},
			Snapshots:     &operatorapi.Snapshots{Backend: backend, Node: s.raft, TempDir: s.cfg.DataDir},
			Gossip:        s.gossip,
			Servers:       s.gossip,
			HasCapacity:   s.hasCapacity,
			ProxyStreams:  s.proxyStreams,
			Raft:          replica,
			States:        s.states,
			Resolver:      resolver,
			Changes:       s.changes,
			CallCollector: s.mesh.calls.Collector,
		},
	}
	s.openRelay(&all.Relay, backend)
	all.Attention.IAMFallback = entities.LastFallback
	s.leader.LoginChecks = (&loginapi.LoginChecks{Logins: logged, Streams: s.mesh.proxies.AllStreams, Log: entities.Log}).Run
	s.leader.Revocations = all.Revocations.Run
	s.leader.Deployments = all.Deployments.Run
	s.leader.CatchUp = all.Attention.CatchUp
	a := s.httpAPI(&all)
	s.problems = s.newProblemWatcher(&all.Attention)
	a.Resolver, a.Changed, a.Forward, a.Server, a.Leads = resolver, s.changes.Changed, s.forward, true, s.raft.IsLeader
	s.mesh.calls.Registrar = ownProxies{s.local}.registrar(resolver.Resolve)
	s.names.Resolve, s.names.Tables = resolver.Resolve, &catalogapi.Names{Catalog: catalog, MaxStale: s.cfg.DNS.MaxStale}
	s.metrics.OnRead(func() { s.observeServer(backend) })
	s.serveControlPlane(a, resolver)
	s.useJournal(&all, a)
	s.own.Handler = a.OwnHandler()
	s.api = serverAPI{public: a.Handler(), peer: a.PeerHandler()}
	return a, all.Calls()
}

// clusterID returns a unique ID of the cluster: the trust domain of the mesh CA, "" without one.
func (s *server) clusterID() string {
	root, err := s.store.Read().ActiveCARoot(nil)
	if err != nil || root == nil {
		return ""
	}
	return root.TrustDomain
}

// eachOtherServer calls request concurrently for each other server that is alive, and waits for all calls.
func (s *server) eachOtherServer(request func(address string)) {
	var requests sync.WaitGroup
	for _, m := range s.servers() {
		if m.ID != s.nodeID && m.Status == autopilot.Alive {
			requests.Go(func() { request(m.Address) })
		}
	}
	requests.Wait()
}

// remoteUses requests the recorded token uses of all other servers. silent is the number of servers without a
// response.
func (s *server) remoteUses(ctx context.Context, secret logging.Secret, at tenancy.Scope, accessors []string) (found []map[string][]acl.Use, silent int) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	var mu sync.Mutex
	s.eachOtherServer(func(address string) {
		uses, err := s.forward.TokenUses(ctx, address, secret, at, accessors)
		mu.Lock()
		defer mu.Unlock()
		if err != nil {
			silent++
			return
		}
		found = append(found, uses)
	})
	return found, silent
}

func (s *server) servers() []autopilot.Member { return leader.ServerMembers(s.gossip.Members()) }

// autoEncrypts returns the operations to issue certificates and the configured CA to client agents.
func (s *server) autoEncrypts(backend *operation.Backend) *caapi.AutoEncrypts {
	return &caapi.AutoEncrypts{
		Backend: backend, Allowed: s.cfg.AutoEncrypt.AllowTLS, Datacenter: s.cfg.Datacenter, Domain: s.cfg.Domain,
		Signers: s.signers,
		TLS: func() (roots []string, verifyServerHostname bool) {
			cfg := s.current.Load()
			rpc, err := config.RPCTLS(*cfg)
			if err != nil {
				s.log.Error("failed to read the CA certificates of tls.internal_rpc; auto_encrypt clients may not receive them", logging.Err, err)
			}
			for _, pem := range rpc.CAs {
				roots = append(roots, string(pem))
			}
			return roots, rpc.VerifyServerHostname
		},
	}
}

// stats returns the sections of consul info for servers.
func (s *server) stats() map[string]map[string]string {
	leader, _ := s.raft.Leader()
	return map[string]map[string]string{
		"consul": {
			"server": "true", "bootstrap": strconv.FormatBool(s.cfg.Bootstrap),
			"known_datacenters": "1", "leader": strconv.FormatBool(s.raft.IsLeader()), "leader_addr": leader,
		},
		"raft": s.raft.Stats(),
	}
}

// awsEndpoint returns the endpoint for an AWS service from the SDK's environment variables.
func awsEndpoint(service string) string {
	if url := os.Getenv("AWS_ENDPOINT_URL_" + service); url != "" {
		return url
	}
	return os.Getenv("AWS_ENDPOINT_URL")
}

// bootstraps supports the reset of the ACL bootstrap through a file in the data directory.
func (s *server) bootstraps(backend *operation.Backend) *aclapi.Bootstraps {
	b := &aclapi.Bootstraps{Backend: backend}
	if s.cfg.DataDir == "" {
		return b
	}
	path := filepath.Join(s.cfg.DataDir, "acl-bootstrap-reset")
	b.ResetIndex = func() (uint64, error) {
		content, err := textfile.Read(path)
		if errors.Is(err, os.ErrNotExist) {
			return 0, nil
		}
		if err != nil {
			return 0, err
		}
		index, err := strconv.ParseUint(strings.TrimSpace(string(content)), 10, 64)
		if err != nil {
			return 0, fmt.Errorf("%s must contain only the reset index, the number in the error of consul acl bootstrap: %w", path, err)
		}
		return index, nil
	}
	b.ResetDone = func() error { return os.Remove(path) }
	return b
}

// canRead reports whether this server is usable and knows a leader.
func (s *server) canRead() bool {
	select {
	case <-s.usable:
	default:
		return false
	}
	addr, _ := s.raft.Leader()
	return addr != "" && s.states.Err() == nil
}

// contact reports whether a leader is known, and the time since the last contact.
func (s *server) contact() (knownLeader bool, last time.Duration) {
	addr, _ := s.raft.Leader()
	return addr != "", s.raft.LastContact()
}

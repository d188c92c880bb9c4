package revocationapi

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/revocation"
	"github.com/lictor/lictor/internal/model/tenancy"
)

const (
	clockSkew = 5 * time.Minute // allowed between the leader and the machines that sign and verify

	// credentialsTTL is the lifetime of the AWS credentials of an ECS task, with which their holder could log in again.
	credentialsTTL = 6 * time.Hour
)

// Target is what to revoke: a task by its ID, the start of its ID, its ARN or an instance ID, or else a service.
type Target struct {
	Task    string
	Service revocation.Service
}

// plan is a Plan with the details for its records.
type plan struct {
	revocation.Plan
	taskServices []revocation.Service
	task         *task     // nil for a service, and for an unknown task
	oldestLeaf   time.Time // certificates from before have expired
}

func (a *API) plan(ctx context.Context, caller acl.Caller, target Target) (*plan, error) {
	tx, p := a.Store.Read(), &plan{}
	if err := authorize(tx, caller, target); err != nil {
		return nil, err
	}
	if a.Off {
		return nil, ca.ErrNoMesh
	}
	lifetime, err := leafLifetime(tx)
	if err != nil {
		return nil, err
	}
	p.oldestLeaf = a.Time().Add(-lifetime - clockSkew)
	switch {
	case target.Task != "":
		lifetime, err = max(lifetime, credentialsTTL), p.addTask(tx, target.Task)
	case target.Service.Name != "":
		err = p.addService(tx, target.Service)
	default:
		err = errs.New(errs.Invalid, "the ID of a task or the name of a service is required")
	}
	if err != nil {
		return nil, err
	}
	p.Expires = a.Time().Add(lifetime + clockSkew).UTC().Truncate(time.Second)
	if err := p.addLeftovers(tx, caller); err != nil {
		return nil, err
	}
	if err := a.checkSigning(ctx, tx, p); err != nil {
		return nil, err
	}
	return p, p.warnOfPeers(tx)
}

// cannotSign lacks the provider's error, which needs operator:write.
const cannotSign = "No server can sign certificates, so the calls of %s would fail until the CA's provider works again. " +
	"lictor doctor shows the cause."

// checkSigning records if the services of p would get no new certificates.
func (a *API) checkSigning(ctx context.Context, tx *state.Tx, p *plan) error {
	if len(p.Services) == 0 {
		return nil
	}
	if signs, err := a.CanSign(ctx, tx); signs || err != nil {
		return err
	}

	var names []string
	for _, s := range p.Services {
		names = append(names, s.String())
	}
	p.CannotSign = fmt.Sprintf(cannotSign, strings.Join(names, ", "))
	p.Warnings = append(p.Warnings, p.CannotSign) // for earlier command lines
	return nil
}

// leafLifetime returns the longest lifetime of a leaf that may still be valid: LeafCertTTL may have been lowered.
func leafLifetime(tx *state.Tx) (longest time.Duration, err error) {
	roots, err := tx.CARoots(nil)
	for _, root := range roots {
		longest = max(longest, cmp.Or(root.LeafTTL, ca.DefaultConfig().LeafCertTTL))
	}
	return longest, err
}

// Preview returns what Revoke would do, and needs the same permission.
func (a *API) Preview(ctx context.Context, caller acl.Caller, target Target) (*revocation.Plan, error) {
	p, err := a.plan(ctx, caller, target)
	if err != nil {
		return nil, err
	}
	proxies, err := a.notEnforcing(ctx)
	p.Proxies = slices.DeleteFunc(proxies, func(proxy revocation.Proxy) bool { return slices.Contains(p.Instances, proxy.ID) })
	for _, s := range p.Services {
		if slices.ContainsFunc(p.Proxies, func(proxy revocation.Proxy) bool { return proxy.Service == s }) {
			p.warnf("Proxies of %s that are disconnected or do not acknowledge revocations get no new certificate, and their calls will fail.", s)
		}
	}
	return &p.Plan, err
}

// Revoke stores the records of a target in one command; Run completes those of services. See authorize. Without Force it
// returns errs.NotFound for an unknown target, and errs.Invalid for a name that is in no certificate of its instances.
// Without Now or Force it returns errs.Conflict if a service would get no new certificates.
func (a *API) Revoke(ctx context.Context, caller acl.Caller, target Target, opts revocation.Options) (*revocation.Plan, error) {
	p, err := a.plan(ctx, caller, target)
	if err != nil {
		return nil, err
	}
	if p.Kind != "" && !opts.Force {
		return nil, errs.New(errs.Invalid, p.Warnings[0])
	}
	if !p.Known && !opts.Force {
		unknown := revocation.Record{Task: p.Task, Service: target.Service}
		return nil, errs.Errorf(errs.NotFound, "%s has no token and no instance: check the spelling, and set Force if it has stopped",
			unknown.Subject())
	}
	if p.CannotSign != "" && !opts.Now && !opts.Force {
		return nil, errs.New(errs.Conflict, p.CannotSign+" Nothing was revoked: to accept that, set Now or Force (-now or -force).")
	}
	a.Revoking.Lock()
	defer a.Revoking.Unlock()
	generation, err := a.Store.Read().LeafGeneration()
	if err != nil {
		return nil, err
	}
	var cmd fsm.Revoke
	record := revocation.Record{Time: a.Time().UTC(), Expires: p.Expires, AccessorID: caller.AccessorID}
	if caller.Token != nil {
		record.Principal = caller.Token.Principal // has the same format version in both
	}
	for _, s := range p.Services {
		r := record
		// After a recovery from an older snapshot, the clock is above the generations that were lost.
		r.Service, r.Generation = s, max(generation+1, uint64(r.Time.UnixMilli()))
		if opts.Now {
			r.Enforced = r.Generation
		}
		cmd.Records = append(cmd.Records, r)
	}
	if p.Task != "" {
		record.Task, record.TaskServices = p.Task, p.taskServices
		cmd.Records = append(cmd.Records, record)
	}
	_, err = a.Raft.Propose(ctx, cmd)
	return &p.Plan, err
}

// List returns the records of all partitions, and the proxies that may not enforce them. It needs operator:read.
func (a *API) List(ctx context.Context, caller acl.Caller, read operation.Read) (*revocation.List, operation.Meta, error) {
	list := &revocation.List{Proxies: []revocation.Proxy{}}
	meta, err := a.Block(ctx, caller, read, func(caller acl.Caller, tx *state.Tx, ws memdb.WatchSet) (uint64, error) {
		if err := caller.Require(tenancy.Default, acl.OperatorRead, ""); err != nil {
			return 0, err
		}
		records, err := tx.Revocations(ws)
		list.Records = append([]*revocation.Record{}, records...)
		if !caller.Authorizer.Allowed(tenancy.Default, acl.ACLRead, "") {
			for i, r := range records {
				list.Records[i] = new(*r)
				list.Records[i].Principal = ""
			}
		}
		if err == nil {
			list.People, err = revokedPeople(tx, ws, caller)
		}
		return tx.LastIndex(state.TableRevocations, state.TablePeople), err
	})
	if err == nil && len(list.Records) > 0 {
		slices.SortStableFunc(list.Records, func(a, b *revocation.Record) int { return b.Time.Compare(a.Time) })
		list.Proxies, err = a.notEnforcing(ctx)
	}
	return list, meta, err
}

func (a *API) notEnforcing(ctx context.Context) ([]revocation.Proxy, error) {
	statuses, err := a.Proxies.NotEnforcing(ctx)
	proxies := make([]revocation.Proxy, len(statuses))
	for i, s := range statuses {
		proxies[i] = revocation.Proxy{Service: serviceIn(s.Scope, s.Service), ID: s.ID, State: revocation.Stale}
		switch {
		case s.State == proxycfg.Disconnected:
			proxies[i].State = revocation.Disconnected
		case !s.Revocations:
			proxies[i].State = revocation.Unsupported
		}
	}
	return proxies, err
}

func serviceIn(scope tenancy.Scope, name string) revocation.Service {
	return revocation.Service{Name: tenancy.Fold(name), Scope: scope}
}

package attentionapi

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/lictor/lictor/internal/diagnosis/tracker"
	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/tenancy"
)

const roundInterval = 10 * time.Second

// roundList has an error while rounds fail, so that the absence of findings does not pass for health.
var roundList = tracker.List{Kind: "findings"}

// Watcher keeps the History of a server current, also while nobody requests the problems. All exported fields are required.
type Watcher struct {
	API        *API
	Leads      func() bool
	FromLeader func(ctx context.Context, response any) error // requests GET /internal/attention
	Log        *slog.Logger
	File       string // keeps the history from a stop to the next start; "" for none

	rounds int
}

// Run calls Round until ctx is done.
func (w *Watcher) Run(ctx context.Context) error {
	if w.File != "" {
		w.useFile("read", w.API.LoadHistory)
		defer w.useFile("save", w.API.SaveHistory)
	}
	w.API.CatchUp(ctx)
	for backoff.For(ctx, roundInterval) {
		if err := w.Round(ctx); err != nil && ctx.Err() == nil {
			w.Log.Warn("failed to update the history of problems", logging.Err, err)
		}
	}
	return nil
}

// useFile only logs an error: a server works without its earlier history.
func (w *Watcher) useFile(verb string, use func(file string) error) {
	if err := use(w.File); err != nil {
		w.Log.Warn("failed to "+verb+" the history of problems", "file", w.File, logging.Err, err)
	}
}

// Round records the problems of all partitions on the leader, and copies its history on the other servers.
func (w *Watcher) Round(ctx context.Context) error {
	if !w.Leads() {
		w.copyFromLeader(ctx)
		return nil
	}
	w.API.CatchUp(ctx)
	if own := w.API.History.state(); own.IsYoung() && w.API.Survivors != nil { // The only survivor may not have responded yet.
		w.API.fetchHistories(ctx)
	}

	ctx, cancel := context.WithTimeout(ctx, roundInterval)
	defer cancel()
	w.rounds++
	round := tracker.Round{Found: tracker.Findings{}, Partial: map[tracker.List]bool{}}
	err := w.collect(ctx, &round)
	if err != nil {
		unknown := finding.Finding{Severity: finding.Error, Headline: "The leader cannot compute the findings", What: "Its log has the reason"}
		round = tracker.Round{Found: tracker.Findings{roundList: {unknown}}}
	}
	round.Now = w.API.Time()
	w.API.History.step(round)
	return err
}

func (w *Watcher) copyFromLeader(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, roundInterval)
	defer cancel()
	var leaders historyCopy
	if w.FromLeader(ctx, &leaders) == nil { // there may be no leader
		w.API.follow(&leaders)
	}
}

// collect runs the rules for all partitions, with all permissions.
func (w *Watcher) collect(ctx context.Context, round *tracker.Round) error {
	a := w.API
	if a.Changes != nil {
		if err := a.RecordChanges(ctx); err != nil {
			return err
		}
	}

	tx, caller := a.Store.Read(), acl.Caller{Authorizer: acl.AllowAll()}
	partitions, err := tx.Partitions(nil)
	if err != nil {
		return err
	}
	open := a.newStreams(ctx)
	round.Silences = storedSilences(tx)
	for _, p := range partitions {
		round.Partitions = append(round.Partitions, p.Name)
		if err := a.newRequest(ctx, caller, tx, p.Name, open).addTo(round); err != nil {
			return err
		}
	}
	a.History.keepPartitions(round.Partitions)

	// A finding about calls lasts for a minute, and takes a request to every client agent. So every other round is enough.
	if w.rounds%2 == 0 {
		return nil
	}
	calls, err := a.Findings(ctx, caller, tx, tenancy.Wildcard)
	round.Found[tracker.Calls] = slices.DeleteFunc(calls, func(f finding.Finding) bool { return f.Code.IsAdvice() })
	round.Found[roundList] = nil
	if len(a.History.state().Problems) > 0 {
		round.Succeeding = a.Succeeding(ctx)
	}
	return err
}

// addTo adds the findings of a partition to a round, without those about calls, and stores the facts that later rounds need.
func (l *request) addTo(round *tracker.Round) error {
	due := slices.DeleteFunc(slices.Clone(kinds), func(k kind) bool {
		return k.cluster && l.scope.Partition != tenancy.DefaultName || k.name == Calls
	})
	concerns, err := l.find(due)
	if err != nil {
		return err
	}
	for _, c := range concerns {
		round.Found[c.list] = c.Items
		round.Partial[c.list] = c.partial
	}
	l.History.storeMilestones(l.scope.Partition, l.facts.Instances)
	l.History.storeMembers(l.scope.Partition, l.facts.ECSServices, l.facts.Now)
	l.forgetControllers()
	return nil
}

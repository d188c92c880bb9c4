package leave

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/lictor/lictor/internal/cli/lictor"
	"github.com/lictor/lictor/internal/lib/atomicfile"
	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/lib/errs"
)

const (
	protectionBatch = 10
	protectionTime  = 48 * time.Hour // the maximum: an expiry would stop all old tasks at once
	expiryTolerance = 2 * time.Second
)

// expiries has the expiry of the protection by a task's ARN, in seconds since 1970.
type expiries map[string]float64

// protection is the scale-in protection of a service's old tasks.
//
// ECS does not store who has protected a task, and workers protect themselves during a job. So a file records the tasks that this
// command has protected. A task is written there before the request, with the expiry 0, so that an interrupt cannot lose it.
type protection struct {
	file         string
	own, foreign expiries
	unreadable   bool // GetTaskProtection has failed, so foreign is empty
}

type protectionResponse struct {
	ProtectedTasks []struct {
		TaskARN           string
		ProtectionEnabled bool
		ExpirationDate    float64
	}
	Failures []struct{ ARN, Reason string }
}

func (r protectionResponse) addTo(all expiries) {
	for _, t := range r.ProtectedTasks {
		if t.ProtectionEnabled {
			all[t.TaskARN] = t.ExpirationDate
		}
	}
}

func arnsOf(tasks []*awsapi.Task) (arns []string) {
	for _, t := range tasks {
		arns = append(arns, t.TaskARN)
	}
	return arns
}

// readProtection sets s.protection from ECS, and from the record below dir.
func (a *account) readProtection(ctx context.Context, s *service, dir string) error {
	p := protection{file: filepath.Join(s.directory(dir), ".protected"), own: expiries{}, foreign: expiries{}}
	var record expiries
	text, err := lictor.ReadBounded(p.file, maxFileBytes)
	if err == nil {
		err = json.Unmarshal(text, &record)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s: %w", p.file, err)
	}

	arns := arnsOf(filter(s.oldTasks, isRunning))
	present, err := a.getProtection(ctx, s.cluster, arns)
	p.unreadable = err != nil

	// A run in another directory has left no record here. It has protected only services with a port, and for longer than a job takes.
	// If it has ended before the deployment, its only trace is that all tasks of a called service have such a protection.
	isLong := func(arn string) bool { return time.Until(awsapi.Time(present[arn])) > protectionTime/2 }
	serving := arnsOf(s.servingOldTasks())
	allProtected := len(s.callers) > 0 && len(serving) > 0 && len(filter(serving, isLong)) == len(serving)
	beganElsewhere := record == nil && s.mesh.Service.Port != 0 && (!s.deploysMesh() || allProtected)
	for _, arn := range arns {
		expiry, protected := present[arn]
		recorded, inRecord := record[arn]
		unchanged := inRecord && awsapi.Time(expiry).Sub(awsapi.Time(recorded)).Abs() < expiryTolerance
		unconfirmed := beganElsewhere || inRecord && recorded == 0
		switch {
		case p.unreadable && (inRecord || beganElsewhere):
			p.own[arn] = recorded
		case !protected:
		case unchanged, unconfirmed && isLong(arn):
			p.own[arn] = expiry
		default:
			p.foreign[arn] = expiry
		}
	}
	s.protection = p
	return ctx.Err()
}

func (a *account) getProtection(ctx context.Context, cluster string, arns []string) (expiries, error) {
	present := expiries{}
	for batch := range slices.Chunk(arns, protectionBatch) {
		var response protectionResponse
		if err := a.callECS(ctx, "GetTaskProtection", object{"cluster": cluster, "tasks": batch}, &response); err != nil {
			return nil, err
		}
		response.addTo(present)
	}
	return present, nil
}

func (p *protection) save() error {
	text, err := json.Marshal(p.own)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(p.file), 0o700); err != nil {
		return err
	}
	return atomicfile.Write(p.file, 0o600, false, bytes.NewReader(text))
}

// protect protects the serving old tasks of a service, and returns how many stay unprotected because of DEPLOYMENT_BLOCKED. ECS can
// also reject a renewal for that reason, which leaves the earlier protection in place. A task that has begun to stop is no error.
func (a *account) protect(ctx context.Context, s *service) (blocked int, _ error) {
	p := &s.protection
	arns := slices.DeleteFunc(arnsOf(s.servingOldTasks()), func(arn string) bool {
		_, foreign := p.foreign[arn]
		return foreign
	})
	for batch := range slices.Chunk(arns, protectionBatch) {
		before := maps.Clone(p.own)
		for _, arn := range batch {
			p.own[arn] = 0
		}
		if err := p.save(); err != nil {
			return 0, err
		}

		input := object{"cluster": s.cluster, "tasks": batch, "protectionEnabled": true, "expiresInMinutes": protectionTime.Minutes()}
		var response protectionResponse
		if err := a.callECS(ctx, "UpdateTaskProtection", input, &response); err != nil {
			if errs.KindOf(err) == errs.Denied { // after other errors the request may have had its effect
				p.own = before
			}
			return 0, errors.Join(err, p.save())
		}

		response.addTo(p.own)
		for _, f := range response.Failures {
			if expiry, renewal := before[f.ARN]; renewal {
				p.own[f.ARN] = expiry
				continue
			}
			delete(p.own, f.ARN)
			if f.Reason == "DEPLOYMENT_BLOCKED" {
				blocked++
			}
		}
	}
	return blocked, p.save()
}

// release clears the protection that this command has set.
func (a *account) release(ctx context.Context, s *service) error {
	p := &s.protection
	for batch := range slices.Chunk(slices.Sorted(maps.Keys(p.own)), protectionBatch) {
		input := object{"cluster": s.cluster, "tasks": batch, "protectionEnabled": false}
		if err := a.callECS(ctx, "UpdateTaskProtection", input, &protectionResponse{}); err != nil {
			return err
		}
	}
	clear(p.own)
	return p.save()
}
